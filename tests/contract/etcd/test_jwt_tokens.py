"""The drawbacks of JWT tokens that decision 0033 lists, beside etcd's default tokens."""

from contextlib import closing

import pytest
import requests
from cryptography.hazmat.primitives.asymmetric import ec

from etcd_aws_cluster.certificates.ca import key_pem
from tests.support.real_etcd import REQUEST_TIMEOUTS_S, V3, RealEtcd, eventually, find_binary

pytestmark = pytest.mark.real_etcd
KEY = {"key": "YQ=="}


class Gateway:
    """The JSON gateway of one member, with authentication and the administrators root and ops."""

    def __init__(self, endpoint):
        self.endpoint = endpoint
        eventually(self.is_ready)
        self.call("auth/role/add", {"name": "root"})
        for user in ("root", "ops"):
            self.call("auth/user/add", {"name": user, "password": "old"})
            self.call("auth/user/grant", {"user": user, "role": "root"})
        self.call("auth/enable", {})

    def is_ready(self):
        try:
            return self.post("kv/range", KEY).ok
        except requests.ConnectionError:
            return False

    def post(self, path, body, token=None):
        headers = {"Authorization": token} if token else {}
        return requests.post(f"{self.endpoint}/v3/{path}", json=body, headers=headers, timeout=REQUEST_TIMEOUTS_S)

    def call(self, path, body, token=None):
        response = self.post(path, body, token)
        assert response.ok, response.text
        return response.json()

    def log_in(self, user):
        return self.call("auth/authenticate", {"name": user, "password": "old"})["token"]


@pytest.fixture(params=[False, True], ids=["simple", "jwt"])
def uses_jwt(request):
    return request.param


@pytest.fixture
def gateway(uses_jwt, tmp_path):
    flags = ["--bcrypt-cost=4", "--backend-batch-limit=1"]
    if uses_jwt:
        key_file = tmp_path / "jwt.key"
        key_file.write_text(key_pem(ec.generate_private_key(ec.SECP256R1())))
        flags.append(f"--auth-token=jwt,priv-key={key_file},sign-method=ES256")

    with closing(RealEtcd(find_binary(V3[-1]), tmp_path, flags)) as hosts:
        hosts.form(["a"])
        yield Gateway(hosts.endpoint("a"))


def test_a_new_user_invalidates_the_other_users_jwt_tokens(gateway, uses_jwt):
    token = gateway.log_in("ops")
    gateway.call("auth/user/add", {"name": "shop", "password": "any"}, gateway.log_in("root"))

    response = gateway.post("kv/put", KEY, token)

    assert response.ok is not uses_jwt
    assert response.ok or "revision of auth store is old" in response.text


def test_an_administrators_jwt_token_outlives_a_change_of_the_password(gateway, uses_jwt):
    token = gateway.log_in("ops")
    gateway.call("auth/user/changepw", {"name": "ops", "password": "new"}, gateway.log_in("root"))

    response = gateway.post("auth/user/add", {"name": "shop", "password": "any"}, token)

    assert response.ok is uses_jwt
