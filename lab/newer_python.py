"""Runs a CDK app, and builds the functions' code for this Python: ``python -m lab.newer_python app.py``.

The lab needs this if it runs the functions on a Python that is newer than every value of ``etcd:function_runtime``.
Compiled packages work only on the version for which they were built. The template keeps the runtime of the setting.
"""

import runpy
import sys
from pathlib import Path
from typing import Any
from unittest.mock import patch

from aws_cdk import aws_lambda as lambda_

from etcd_aws_cdk.settings.model import Settings
from etcd_aws_cdk.support.bundling import function_code
from lab.setup import function_runtime


def _code_for_this_python(source: Path, lock_file: str, settings: Settings, **options: Any) -> lambda_.Code:
    """Pass the options on as they are, because the lab also runs the apps of earlier releases, which have none."""
    unvalidated_settings = settings.model_copy(update={"function_runtime": function_runtime()})
    return function_code(source, lock_file, unvalidated_settings, **options)


def main() -> None:
    """Run the script, or the module after ``-m``, as Python would."""
    with patch("etcd_aws_cdk.support.functions.function_code", _code_for_this_python):
        if sys.argv[1] == "-m":
            sys.argv = sys.argv[2:]
            runpy.run_module(sys.argv[0], run_name="__main__")
        else:
            sys.argv = sys.argv[1:]
            sys.path.insert(0, str(Path(sys.argv[0]).parent))
            runpy.run_path(sys.argv[0], run_name="__main__")


if __name__ == "__main__":
    main()
