"""A boto3 session with scripted responses."""

from __future__ import annotations

from typing import Any

import boto3.session
from botocore.stub import Stubber

from etcd_aws.commands.template.bucket import Place

PLACE = Place("111122223333", "eu-west-1", "files")


class Aws(boto3.session.Session):
    """A session whose clients give prepared answers, and send nothing."""

    def __init__(self) -> None:
        super().__init__("key", "secret", region_name=PLACE.region)
        self.stubs: dict[str, Stubber] = {}

    def __getitem__(self, service: Any) -> Stubber:
        if service not in self.stubs:
            self.stubs[service] = Stubber(super().client(service))
            self.stubs[service].activate()
        return self.stubs[service]

    def client(self, *arguments: Any, **_options: Any) -> Any:
        return self[arguments[0]].client
