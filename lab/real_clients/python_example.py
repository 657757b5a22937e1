"""Runs the deployed function of ``examples/shop`` as a process, with its own code, role and environment."""

import io
import json
import urllib.request
import zipfile
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING, Final

from lab.loopback_only import sealed
from lab.paths import LabError
from lab.processes import tail
from lab.real_clients.applications import LineClient
from lab.real_clients.credentials import SecretCredentials
from lab.real_clients.install import SOURCES
from lab.real_clients.recipes import documented_calls, manual
from lab.setup import ministack_python

if TYPE_CHECKING:
    from lab import Lab
    from lab.real_clients.host import Host

EXAMPLE: Final = "shop/app"
CLUSTER_STACK: Final = "Data"
_FUNCTION_STACK: Final = "Shop"


class PythonExample:
    """The example's function. The lab's Lambda would not resolve the cluster's name, so a host runs the code."""

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        resources = lab.client("cloudformation").describe_stack_resources(StackName=_FUNCTION_STACK)["StackResources"]
        (name,) = (each["PhysicalResourceId"] for each in resources if each["ResourceType"] == "AWS::Lambda::Function")
        function = lab.client("lambda").get_function(FunctionName=name)
        self._code_url = function["Code"]["Location"]
        self._variables = function["Configuration"]["Environment"]["Variables"]
        self.role = function["Configuration"]["Role"].rpartition("/")[2]
        self.secret = SecretCredentials(lab, self._variables["ETCD_SECRET"])

    def start(
        self, host: Host, name: str, *arguments: str, role: str | None = None, program: str = "python_program.py"
    ) -> LineClient:
        """Start a program of this folder, whose log is ``python-NAME.log``.

        Args:
            name: also the program's mode, if there are no arguments.
            role: an IAM role in place of the function's.
        """
        code = host.folder / "python-function"
        if not code.exists():
            self._download_code(code)

        credentials = self._lab._as_client(role or self.role)  # noqa: SLF001 - the lab's own way to assume a role
        variables = {**self._variables, **credentials, "PYTHONPATH": str(code), "NO_PROXY": "127.0.0.1,.etcd.internal"}
        # Like Lambda's runtime, this Python has boto3 and no etcd library.
        command = [str(ministack_python()), str(SOURCES / program), *(arguments or [name])]
        return LineClient(host.start(f"python-{name}", command, environment=sealed(variables), interactive=True))

    def check_documented_calls(self, host: Host) -> None:
        """Run the checks of ``python_calls.py``.

        Raises:
            LabError: a check has failed, or the manual names a call that no check has executed.
        """
        with closing(self.start(host, "calls", program="python_calls.py")) as program:
            executed = program.read_line()
            host.kill("python-calls")
        if not executed:
            raise LabError(f"A check of the Python client has failed:\n{tail(host.folder / 'python-calls.log')}")

        untested = documented_calls(manual()) - set(json.loads(executed))
        if untested:
            raise LabError(f"The manual names calls that python_calls.py does not execute: {sorted(untested)}")

    def require_no_key_in_logs(self, folder: Path) -> None:
        """Check the programs' logs, which have all messages down to the level DEBUG.

        Raises:
            LabError: a log has a private key.
        """
        self.secret.read()
        first_lines = [key.splitlines()[1] for key in self.secret.keys]
        for log in folder.glob("python-*.log"):
            text = log.read_text("utf-8", "replace")
            if any(line in text for line in first_lines):
                raise LabError(f"{log} has the client's private key")

    def _download_code(self, folder: Path) -> None:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(self._code_url) as response, zipfile.ZipFile(io.BytesIO(response.read())) as archive:
            archive.extractall(folder)
