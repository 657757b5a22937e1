"""Edits the secret of the functions' etcd user, as an operator would."""

import json
import uuid

import requests

from etcd_aws_cluster.api.clients import FUNCTIONS_USER, user_secret_name
from lab import Lab
from tests.support.lab_harness import SETTLE_S


class FunctionsSecret:
    """The secret of the user etcd-aws in a lab."""

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        self._secrets = lab.client("secretsmanager")
        self.name = user_secret_name(lab.state.cluster, FUNCTIONS_USER)

    def password(self) -> str:
        """Return the current password."""
        return json.loads(self._secrets.get_secret_value(SecretId=self.name)["SecretString"])["password"]

    def version(self) -> str:
        """Return the ID of the current version."""
        return self._secrets.get_secret_value(SecretId=self.name)["VersionId"]

    def store(self, text: str) -> None:
        """Store any text as the current version."""
        self._secrets.put_secret_value(SecretId=self.name, SecretString=text)

    def change_password(self) -> None:
        """Store a new password, without a username."""
        self.store(json.dumps({"password": uuid.uuid4().hex}))

    def make_current(self, version: str) -> None:
        """Make an earlier version the current one, as docs/users.md describes."""
        self._secrets.update_secret_version_stage(
            SecretId=self.name, VersionStage="AWSCURRENT", MoveToVersionId=version, RemoveFromVersionId=self.version()
        )

    def wait_until_applied(self) -> None:
        """Run the controller until etcd accepts the current password. The wait ends before a periodic comparison."""

        def is_applied() -> bool:
            self._lab.run_now(SETTLE_S)
            return self.is_accepted(self.password())

        self._lab.wait_for(is_applied, SETTLE_S, "etcd to accept the new password")

    def is_accepted(self, password: str) -> bool:
        """Whether etcd lets the functions' user log in with this password."""
        url = self._lab.client_urls()[0]
        with requests.Session() as session:
            session.trust_env = False
            if url.startswith("https:"):
                files = self._lab.tls.ready()
                session.cert = (str(files.certificate), str(files.key))
                session.verify = str(files.ca)
            login = {"name": FUNCTIONS_USER, "password": password}
            response = session.post(f"{url}/v3/auth/authenticate", json=login, timeout=SETTLE_S)

        assert response.ok or "invalid user ID or password" in response.text, response.text
        return response.ok


def discard_function_processes(lab: Lab) -> None:
    """Make each function start a new process, which has no cached login. Any update of its configuration does that."""
    functions = lab.client("lambda")
    for function in functions.list_functions()["Functions"]:
        if "OWN_USER_SECRET" in function.get("Environment", {}).get("Variables", {}):
            functions.update_function_configuration(FunctionName=function["FunctionName"], Timeout=function["Timeout"])
