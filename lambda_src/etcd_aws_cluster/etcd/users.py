"""Reads and changes etcd's users and roles: through the JSON gateway, or over gRPC with a certificate for root."""

import ssl
from base64 import b64decode, b64encode
from datetime import timedelta
from typing import TYPE_CHECKING, Any

from ..api.clients import ROOT
from ..core.access.users import OWNED, Call, Permission, Step, Users
from ..core.errors import EtcdError
from . import grpc
from .protobuf import decode, encode

if TYPE_CHECKING:
    from .client import EtcdClient

_REQUEST_TIMEOUT = timedelta(seconds=3)
_NAMES_FIELD = 2
"""The number of the field that holds the names in AuthUserListResponse and AuthRoleListResponse."""


class UserApi:
    """Manages users and roles through the JSON gateway, logged in as the functions' own etcd user."""

    def __init__(self, etcd: EtcdClient, endpoint: str) -> None:
        self._etcd = etcd
        self._endpoint = endpoint

    def read(self) -> Users:
        """Return etcd's users and roles. Details are read only for root and for those that this project manages."""
        is_enabled = bool(self._call("status").get("enabled"))
        user_names = self._call("user/list").get("users", ())
        role_names = self._call("role/list").get("roles", ())

        users: dict[str, frozenset[str]] = {}
        for name in user_names:
            # Each user that this project manages has its own role, named with the prefix OWNED.
            is_managed = name == ROOT or OWNED + name in role_names
            users[name] = self._roles(name) if is_managed else frozenset()

        roles: dict[str, frozenset[Permission]] = {}
        for name in role_names:
            roles[name] = self._permissions(name) if name.startswith(OWNED) else frozenset()
        return Users(is_enabled, users, roles)

    def apply(self, call: Call, password: str) -> None:
        """Make one change to the users or roles. ``password`` is used only to add a user or to set a password."""
        key, range_end, permission_type = call.permission or (b"", b"", "")  # only grants and revokes have one
        key_range = {"key": b64encode(key).decode(), "range_end": b64encode(range_end).decode()}
        bodies: dict[Step, dict[str, object]] = {
            Step.ADD_ROLE: {"name": call.role},
            Step.DELETE_ROLE: {"role": call.role},
            Step.GRANT_PERMISSION: {"name": call.role, "perm": {"permType": permission_type, **key_range}},
            Step.REVOKE_PERMISSION: {"role": call.role, **key_range},
            Step.ADD_USER: {"name": call.user, "password": password, "options": {"no_password": not password}},
            Step.DELETE_USER: {"name": call.user},
            Step.SET_PASSWORD: {"name": call.user, "password": password},
            Step.GRANT_ROLE: {"user": call.user, "role": call.role},
            Step.REVOKE_ROLE: {"name": call.user, "role": call.role},
        }
        body = bodies.get(call.step, {})  # enabling and disabling authentication take no arguments
        self._call(call.step.value, **body)  # the value of a step is its path in the API

    def accepts(self, user: str, password: str) -> bool:
        """Whether a user can log in with this password.

        Check this before setting a password: even setting the same one again would invalidate the user's tokens.
        """
        try:
            self._call("authenticate", name=user, password=password)
        except EtcdError as error:
            if not error.is_wrong_user:
                raise
            return False
        return True

    def _roles(self, user: str) -> frozenset[str]:
        return frozenset(self._call("user/get", name=user).get("roles", ()))

    def _permissions(self, role: str) -> frozenset[Permission]:
        entries = self._call("role/get", role=role).get("perm", ())
        return frozenset(
            Permission(b64decode(entry["key"]), b64decode(entry.get("range_end", "")), entry.get("permType", "READ"))
            for entry in entries
        )

    def _call(self, path: str, **body: object) -> Any:  # noqa: ANN401 - JSON
        return self._etcd.call(self._endpoint, f"/auth/{path}", body, _REQUEST_TIMEOUT)


class RootApi:
    """Makes the calls of ``plan_recovery`` as root. Over gRPC, a certificate names the user, who needs no password."""

    def __init__(self, endpoint: str, tls: ssl.SSLContext) -> None:
        self._endpoint = endpoint
        self._tls = tls

    def read(self) -> Users:
        """Return the names of the users and roles, without the users' roles and the roles' permissions."""
        users = self._list_names("UserList")
        roles = self._list_names("RoleList")
        # This class is only used after etcd has refused a login, so authentication is enabled.
        return Users(is_enabled=True, users=dict.fromkeys(users, frozenset()), roles=dict.fromkeys(roles, frozenset()))

    def apply(self, call: Call, password: str) -> None:
        """Make one change to the users or roles. ``password`` is used only to add a user or to set a password."""
        requests = {
            Step.ADD_ROLE: ("RoleAdd", call.role),
            Step.ADD_USER: ("UserAdd", call.user, password),
            Step.DELETE_USER: ("UserDelete", call.user),
            Step.SET_PASSWORD: ("UserChangePassword", call.user, password),
            Step.GRANT_ROLE: ("UserGrantRole", call.user, call.role),
        }
        method, *fields = requests[call.step]
        self._call(method, *fields)

    def _list_names(self, method: str) -> list[str]:
        response = self._call(method)
        return [bytes(name).decode(errors="replace") for field, name in decode(response) if field == _NAMES_FIELD]

    def _call(self, method: str, *fields: str) -> bytes:
        request = encode(*(field.encode() for field in fields))
        timeout_s = _REQUEST_TIMEOUT.total_seconds()
        return b"".join(grpc.call(self._endpoint, f"Auth/{method}", request, tls=self._tls, timeout_s=timeout_s))
