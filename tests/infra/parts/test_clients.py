"""What the stack creates for declared clients, its warnings, and AWS's limits."""

import json

import aws_cdk as cdk
import pytest
from aws_cdk import aws_iam as iam
from aws_cdk.assertions import Annotations, Match, Template

from etcd_aws_cdk import EtcdCluster
from etcd_aws_cdk.settings.model import SettingsError
from etcd_aws_cluster.api.clients import MAX_CLIENTS, Client
from etcd_aws_cluster.api.handlers import Handler
from etcd_aws_cluster.api.settings import from_known
from etcd_aws_cluster.api.settings import read_settings as read_environment
from etcd_aws_cluster.certificates.signer import SignerSettings
from tests.infra.parts.declared_clients import AUTH, SHOP, stack_of, template_of
from tests.support.templates import HTTPS, check_with_cdk_nag, function, lint, make_app, make_stack, of_type, text

READER = {"role": "reader", "user": "shop"}
PATRONI = {"role": "patroni-role", "user": "patroni", "write": ["/service/"], "password": True}
JWT = "--auth-token=jwt,priv-key=/etc/etcd-jwt.key,sign-method=ES256"
SSO = "AWSReservedSSO_Admin_0123456789abcdef"
SSO_PATH = f"aws-reserved/sso.amazonaws.com/eu-west-1/{SSO}"


def warnings_of(*clients, **settings):
    """Return the warnings about clients, as one string."""
    constructs = stack_of(*clients, **settings).node.find_all()
    entries = [entry for construct in constructs if construct.node.id == "Clients" for entry in construct.node.metadata]
    return "\n".join(entry.data for entry in entries if entry.type == "aws:cdk:warning")


def declared(template):
    return [
        Client(**json.loads(text(each["Properties"]["Value"])))
        for each in of_type(template, "AWS::SSM::Parameter").values()
    ]


def principals(template):
    found = (text(each["Properties"]["Principal"]) for each in of_type(template, "AWS::Lambda::Permission").values())
    return [each.partition(":role/")[2] for each in found if ":role/" in each]


@pytest.mark.parametrize(
    ("clients", "settings", "message"),
    [
        ([SHOP, SHOP | {"role": "team/Shop-Role", "user": "other"}], {}, "named twice"),
        ([SHOP], {"client_roles": "shop-role:shop"}, "named twice"),
        ([], {"client_roles": "a:app,a:root"}, "named twice"),
        ([SHOP, SHOP | {"role": "other", "admin": True}], {}, "declared twice with different values"),
        ([SHOP | {"role": f"r{n}"} for n in range(MAX_CLIENTS + 1)], {}, "more than 35 clients"),
        ([SHOP], {"etcd_client_scheme": "http"}, "expected password"),
        (
            [],
            {"etcd_version": "3.5.33"},
            "a newer release, because etcd:auth is true and etcd 3.5.33 lets users exceed",
        ),
        ([], {"etcd_version": "3.7.0", "etcd_sha256": "0" * 64}, "fixed in 3.5.36, 3.6.14, 3.7.1"),
    ],
)
def test_conflicting_clients_are_refused(clients, settings, message):
    with pytest.raises(SettingsError, match=message):
        template_of(*clients, **settings)


def test_an_empty_list_inherits_no_permissions_in_any_order():
    stack = cdk.Stack(make_app(), "Etcd")
    clients = [READER | {"read": []}, {"role": "alone", "user": "by-hand", "read": []}]
    cluster = EtcdCluster(stack, "Orders", etcd_version="3.7", auth=True, clients=clients)
    for role, permissions in {"owner": {"write": ["/shop/"]}, "later": {"write": []}, "sharing": {}}.items():
        cluster.grant_client(iam.Role.from_role_name(stack, role, role), "shop", **permissions)

    users = {client.role: client.common_name for client in declared(Template.from_stack(stack).to_json())}

    assert users == {"reader": "", "later": "", "owner": "shop", "sharing": "shop", "alone": "by-hand"}


@pytest.mark.parametrize(
    ("clients", "settings", "warning"),
    [
        ([SHOP, READER], {}, "the roles of both entries get them"),
        ([SHOP], {"client_roles": "reader:shop", "auth": None}, "the roles of both entries get them"),
        ([SHOP, READER | {"read": []}], {}, "That client's role gets certificates that name no user"),
        ([READER | {"read": []}], {}, "the role reader gets all permissions of the etcd user shop"),
        ([{"role": "legacy"}], {}, "the role legacy has no etcd user"),
        (
            [READER | {"user": "root"}],
            {},
            "user root, which may do everything. Removing this client later does not revoke",
        ),
        ([], {"client_roles": "ops:etcd-aws", "auth": None}, "user etcd-aws, which may do everything if the stack"),
        (
            [SHOP | {"write": "/a/, /b/,"}],
            {},
            'counts as one prefix. For several prefixes, write a list such as ["/a/", "/b/"]',
        ),
        ([SHOP | {"read": [" /a/"]}], {}, "the prefix ' /a/' of the user shop begins or ends with white space"),
        ([PATRONI], {"working_hours": "Mon-Fri 07:00-19:00 UTC"}, "With etcd:working_hours, the cluster is started"),
        ([PATRONI], {"restore_lost_cluster": True}, "With etcd:restore_lost_cluster, the cluster is started"),
    ],
)
def test_a_surprising_client_is_accepted_with_a_warning(clients, settings, warning):
    assert warning in warnings_of(*clients, **settings)


@pytest.mark.parametrize(
    ("clients", "settings"),
    [
        ([SHOP, SHOP | {"role": "other"}, PATRONI], {}),
        ([SHOP | {"secret": True, "read": []}], {"restore_lost_cluster": True}),
        ([PATRONI], {"restore_lost_cluster": True, "auth": False}),
        ([PATRONI], {"restore_lost_cluster": True, "etcd_flags": JWT}),
    ],
    ids=["no automatic restart", "a certificate", "no authentication", "JWT"],
)
def test_an_ordinary_client_gets_no_warning(clients, settings):
    assert warnings_of(*clients, **settings) == ""


def test_a_role_is_given_by_name_path_or_arn():
    roles = ["a", "team/b", "arn:aws:iam::123456789012:role/c", f"arn:aws:iam::123456789012:role/{SSO_PATH}"]
    roles += ["arn:aws:sts::123456789012:assumed-role/d/me@example.com", f"{SSO}0"]
    template = template_of(*(SHOP | {"role": each} for each in roles))
    assert sorted(each.role for each in declared(template)) == [SSO, f"{SSO}0", "a", "b", "c", "d"]
    assert sorted(principals(template)) == ["a", SSO_PATH, "c", "d", "team/b"]


def test_each_client_has_its_certificates_lifetime():
    clients = [SHOP, {"role": "b", "user": "b", "secret": True}, {"role": "c", "certificate_hours": 2}]
    found = declared(template_of(*clients, client_certificate_hours=48, client_roles="d"))
    assert {each.role: each.certificate_hours for each in found} == {"shop-role": 48, "b": 8760, "c": 2, "d": 48}


def test_without_the_setting_and_without_permissions_no_user_is_managed():
    template = template_of({"role": "a", "user": "a"}, auth=None)
    assert len(of_type(template, "AWS::SecretsManager::Secret")) == 1
    assert "OWN_USER_SECRET" not in function(template, Handler.CONTROLLER)["Environment"]["Variables"]
    signer = function(template, Handler.SIGNER)["Environment"]["Variables"]
    assert json.loads(text(signer["MORE_SETTINGS"]))["root_role"] == ""


def test_exactly_the_functions_with_an_administrators_password_may_get_a_certificate_for_root():
    template = template_of(SHOP, {"role": "admin", "user": "admin", "admin": True}, client_roles="legacy")
    functions = [resource["Properties"] for resource in of_type(template, "AWS::Lambda::Function").values()]
    roles_with_password = {
        properties["Role"]["Fn::GetAtt"][0]
        for properties in functions
        if "OWN_USER_SECRET" in properties.get("Environment", {}).get("Variables", {})
    }

    variables = function(template, Handler.SIGNER)["Environment"]["Variables"]
    signer = from_known(SignerSettings, read_environment({name: text(value) for name, value in variables.items()}))
    candidates = [*signer.client_roles, signer.member_role, "shop-role", "admin", "legacy"]
    allowed = [role for role in candidates if signer.may_be_root(role)]

    assert len(allowed) == len(roles_with_password) == 5
    assert all(any(logical_id in role for role in allowed) for logical_id in roles_with_password)


def test_users_that_are_set_up_by_hand_get_a_warning_about_an_old_release():
    secret = "arn:aws:secretsmanager:eu-west-1:123456789012:secret:etcd-AbCdEf"
    stack = make_stack(HTTPS | {"etcd:etcd_user_secret_arn": secret, "etcd:etcd_version": "3.5.33"})
    Annotations.from_stack(stack).has_warning("*", Match.string_like_regexp("lets users exceed their permissions"))


def test_authentication_on_a_release_that_leaks_keys_is_only_a_warning_at_synthesis():
    """Synthesis cannot know whether the cluster exists."""
    annotations = Annotations.from_stack(make_stack({"etcd:auth": "true", "etcd:etcd_version": "3.6.17"} | HTTPS))

    annotations.has_warning("*", Match.string_like_regexp("read keys outside .* a new cluster .* will fail"))
    annotations.has_no_error("*", Match.any_value())


def test_the_maximum_number_of_clients_fits_into_aws_limits(tmp_path):
    """With the longest names, each of which is also in the IDs that CloudFormation makes up."""
    clients = [
        {"role": f"{n:r>64}", "user": f"{n:u>64}", "secret": True, "write": ["/" * 2900]} for n in range(MAX_CLIENTS)
    ]
    template = template_of(*clients, cluster_name="c" * 63, dashboard=True)
    lint(template, tmp_path)
    assert len(template["Resources"]) <= 500
    assert len(json.dumps(template, indent=1)) < 1_000_000
    for each in of_type(template, "AWS::SSM::Parameter").values():
        assert len(text(each["Properties"]["Value"])) <= 4096
    for each in of_type(template, "AWS::Lambda::Function").values():
        variables = each["Properties"].get("Environment", {}).get("Variables", {})
        references = json.dumps(variables).count('"Ref"')
        assert sum(len(name + text(value)) for name, value in variables.items()) + 100 * references <= 4096
    for each in of_type(template, "AWS::IAM::Policy").values():
        assert len(json.dumps(each["Properties"]["PolicyDocument"], separators=(",", ":"))) <= 10_240
    account, signer = "0" * 12, f"arn:aws-us-gov:lambda:us-gov-west-1:{'0' * 12}:function:{'f' * 64}"
    statement = {"Sid": "s" * 100, "Effect": "Allow", "Action": "lambda:InvokeFunction", "Resource": signer}
    statement["Principal"] = {"AWS": f"arn:aws-us-gov:iam::{account}:role/{'p' * 50}/{'r' * 64}"}
    assert len(json.dumps([statement] * (len(principals(template)) + 4), separators=(",", ":"))) <= 20_480


def test_cdk_nag_accepts_users_and_secrets():
    check_with_cdk_nag(AUTH | {"etcd:clients": [SHOP | {"secret": True}]})


def test_a_role_of_another_stack_gets_its_own_permissions_without_a_cycle():
    app = make_app()
    cluster = EtcdCluster(cdk.Stack(app, "Etcd"), "Orders", etcd_version="3.7", auth=True)
    stacks = [cdk.Stack(app, name) for name in ("Shop", "Bank")]
    for stack in stacks:
        role = iam.Role(stack, "Role", assumed_by=iam.ServicePrincipal("ecs-tasks.amazonaws.com"))
        assert cluster.grant_client(role, "app", write=["/app/"], secret=True)
    with pytest.raises(SettingsError, match=r"grant_client: the role .* is named twice"):
        cluster.grant_client(role)

    assert len(of_type(Template.from_stack(cdk.Stack.of(cluster)).to_json(), "AWS::SSM::Parameter")) == 2
    (policy,) = of_type(Template.from_stack(stacks[0]).to_json(), "AWS::IAM::Policy").values()
    resources = sorted(
        text(each["Resource"]).split(":", 5)[5] for each in policy["Properties"]["PolicyDocument"]["Statement"]
    )
    assert resources == ["function:etcd-signer-Orders", "secret:etcd-aws-cluster/Orders/users/app-??????"]
