"""etcd's users and roles in memory, behind the calls of its JSON gateway.

tests/contract/fakes/test_fake_auth.py makes the same calls on real etcd.
"""

from dataclasses import dataclass, field

from tests.fakes.fake_membership import refusal


@dataclass
class StoredUser:
    """A user. Its password is None if it was created without one."""

    password: str | None
    roles: set[str] = field(default_factory=set)


@dataclass
class FakeAuth:
    """The users of one cluster. It does not check who makes a call.

    Attributes:
        roles: The permissions of each role: READ or READWRITE, by the range of keys in base64.
        revision: Rises with each change.
    """

    is_enabled: bool = False
    users: dict[str, StoredUser] = field(default_factory=dict)
    roles: dict[str, dict[tuple[str, str], str]] = field(default_factory=dict)
    revision: int = 1

    def users_revision(self):
        """Return the same as ``EtcdClient.users_revision``."""
        return self.revision if self.is_enabled else -self.revision

    def call(self, path, body):
        """Handle a request for a path such as ``/auth/user/add``. Only a call that changes nothing has a response."""
        operation = path.removeprefix("/auth/").replace("/", "_")
        response = getattr(self, f"_{operation}")(**body)
        if response is None:
            self.revision += 1
        return response or {}

    # Reads

    def _status(self):
        return {"enabled": self.is_enabled}

    def _user_list(self):
        return {"users": sorted(self.users)}

    def _role_list(self):
        return {"roles": sorted(self.roles)}

    def _user_get(self, name):
        return {"roles": sorted(self._require_user(name).roles)}

    def _role_get(self, role):
        permissions = self._require_role(role).items()
        return {"perm": [{"key": key, "range_end": end, "permType": kind} for (key, end), kind in permissions]}

    def _authenticate(self, name, password):
        if not self.is_enabled:
            raise refusal("etcdserver: authentication is not enabled")
        user = self.users.get(name)
        if user and user.password is None:
            raise refusal("auth: authentication failed, password was given for no password user")
        if user is None or user.password != password:
            raise refusal("etcdserver: authentication failed, invalid user ID or password")
        return {"token": "token"}

    # Changes

    def _enable(self):
        if "root" not in self.users:
            raise refusal("etcdserver: root user does not exist")
        if "root" not in self.users["root"].roles:
            raise refusal("etcdserver: root user does not have root role")
        self.is_enabled = True

    def _disable(self):
        self.is_enabled = False

    def _user_add(self, name, password, options):
        if name in self.users:
            raise refusal("etcdserver: user name already exists")
        self.users[name] = StoredUser(None if options["no_password"] else password)

    def _user_delete(self, name):
        self._require_user(name)
        del self.users[name]

    def _user_changepw(self, name, password):
        user = self._require_user(name)
        if user.password is not None:
            user.password = password

    def _user_grant(self, user, role):
        stored = self._require_user(user)
        if role != "root":
            self._require_role(role)
        if role in stored.roles:
            return {}  # nothing changes, so the revision stays
        stored.roles.add(role)
        return None

    def _user_revoke(self, name, role):
        user = self._require_user(name)
        if role not in user.roles:
            raise refusal("etcdserver: role is not granted to the user")
        user.roles.remove(role)

    def _role_add(self, name):
        if name in self.roles:
            raise refusal("etcdserver: role name already exists")
        self.roles[name] = {}

    def _role_delete(self, role):
        self._require_role(role)
        del self.roles[role]
        for user in self.users.values():
            user.roles.discard(role)

    def _role_grant(self, name, perm):
        self._require_role(name)[perm["key"], perm["range_end"]] = perm["permType"]

    def _role_revoke(self, role, key, range_end):
        if self._require_role(role).pop((key, range_end), None) is None:
            raise refusal("etcdserver: permission is not granted to the role")

    def _require_user(self, name):
        if name not in self.users:
            raise refusal("etcdserver: user name not found")
        return self.users[name]

    def _require_role(self, name):
        if name not in self.roles:
            raise refusal("etcdserver: role name not found")
        return self.roles[name]
