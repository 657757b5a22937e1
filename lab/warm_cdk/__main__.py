"""Runs ``app.py`` once for each request on its input, and responds whether the output can be deployed."""

import json
import os
import runpy
import sys
import traceback
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final
from unittest.mock import patch

import aws_cdk as cdk

from lab.paths import ROOT

if TYPE_CHECKING:
    from lab.warm_cdk import Request

_CONTEXT_FROM_CLI: Final = {"aws:cdk:enable-path-metadata": True, "aws:cdk:enable-asset-metadata": True}


def main() -> None:
    """Serve requests until the input is closed."""
    with os.fdopen(os.dup(sys.stdout.fileno()), "w") as responses:
        for line in sys.stdin:
            request: Request = json.loads(line)
            _send_output_to(Path(request["log"]))
            print(json.dumps(_synthesize(request)), file=responses, flush=True)


def _send_output_to(log: Path) -> None:
    """Redirect the file descriptors, so that the output of pip and Node is logged too."""
    with log.open("ab") as file:
        for stream in (sys.stdout, sys.stderr):
            stream.flush()
            os.dup2(file.fileno(), stream.fileno())


def _synthesize(request: Request) -> bool:
    # CDK would otherwise take it that the assets of an earlier synthesis are still in place.
    cdk.AssetStaging.clear_asset_hash_cache()
    # The CLI passes these in variables, but Node has read its environment long ago.
    app = partial(cdk.App, context={**_CONTEXT_FROM_CLI, **request["context"]}, outdir=request["output"])
    try:
        with patch.dict(os.environ, request["environment"], clear=True), patch("aws_cdk.App", app):
            runpy.run_path(str(ROOT / "app.py"), run_name="__main__")
    except Exception, SystemExit:  # noqa: BLE001  # the CLI then runs the app again, and reports the failure
        traceback.print_exc()
        return False
    return _is_deployable(Path(request["output"]))


def _is_deployable(assembly: Path) -> bool:
    manifest = json.loads((assembly / "manifest.json").read_bytes())
    needs_lookup = "missing" in manifest
    has_error = any(b'"aws:cdk:error"' in file.read_bytes() for file in assembly.glob("*.metadata.json"))
    return not needs_lookup and not has_error


main()
