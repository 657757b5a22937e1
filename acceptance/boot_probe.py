"""Boots one member with the real user data, in the smallest cluster that a new account allows (``--first``)."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping

import boto3.session

from acceptance.clean_up import delete_each
from acceptance.constants import FIXED, FOLDER, PATIENCE_S, SEPARATE_VOLUME
from acceptance.driver import Driver, status_problem
from acceptance.names import PLAIN
from acceptance.stacks import creation_failure
from etcd_aws_cdk.settings.recommended import as_context
from etcd_aws_cluster.api.names import stack_name

_NEW_ACCOUNT = {"etcd:instance_type": "t4g.small", "etcd:function_memory_mib": "512"}
"""docs/capacity.md#new-accounts"""
_STACK = stack_name(PLAIN)


class Boot(Driver):
    """The steps with that cluster. It is deployed from the plain template, which needs no ``cdk bootstrap``."""

    def __init__(self, session: boto3.session.Session, overrides: Mapping[str, str]) -> None:
        super().__init__(session, overrides, FOLDER / "boot")

    def boot(self) -> Iterator[str]:
        """Does an instance boot the real user data, format a separate volume, and form a cluster?"""
        yield "expected: yes"
        overrides = {key: value for key, value in self._overrides.items() if key not in FIXED}
        settings = {**as_context(), **_NEW_ACCOUNT, **SEPARATE_VOLUME, **overrides, "etcd:size": "1"}
        self._folder.mkdir(parents=True, exist_ok=True)
        (self._folder / "etcd.json").write_text(json.dumps(settings), encoding="utf-8")
        self._run("etcd-aws", "template", PLAIN)

        url = (self._folder / f"{PLAIN}.template.url").read_text("utf-8").strip()
        self._cloudformation.create_stack(StackName=_STACK, TemplateURL=url, Capabilities=["CAPABILITY_IAM"])
        try:
            self._wait(self._creation_problem, PATIENCE_S)
            self._wait(lambda: status_problem(PLAIN, 1), PATIENCE_S)
        except (RuntimeError, TimeoutError):
            yield from self._console_output(PLAIN)
            raise
        yield f"AWS: yes. Warnings of the preflight check: {self._outputs(_STACK)['PreflightWarnings']}"

    def destroy(self) -> Iterator[str]:
        """Can the cluster be deleted with a final snapshot? The backup function runs etcd to verify it."""
        yield "expected: yes. AWS may need half an hour to release the functions' network interfaces"
        self._run("etcd-aws", "destroy", PLAIN, "--yes")
        yield "AWS: yes"

    def clean_up(self) -> None:
        """Delete what is left of that cluster."""
        delete_each({f"the cluster {PLAIN}": lambda: self._delete_cluster(PLAIN, _STACK)})

    def _creation_problem(self) -> str:
        """Return why the stack is not created yet. Raise a RuntimeError if its creation has failed."""
        status = self._stack(_STACK)["StackStatus"]
        if status == "CREATE_COMPLETE":
            return ""
        if status == "CREATE_IN_PROGRESS":
            return f"the stack is {status}"
        raise RuntimeError(creation_failure(self._cloudformation, _STACK) or f"the stack is {status}")
