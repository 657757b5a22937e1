"""Builds stacks that have authentication and declared clients."""

from aws_cdk.assertions import Template

from tests.support.templates import HTTPS, make_stack

AUTH = HTTPS | {"etcd:auth": True, "etcd:etcd_version": "3.7", "etcd:client_roles": ""}
SHOP = {"role": "shop-role", "user": "shop", "write": ["/shop/"]}


def stack_of(*clients, **settings):
    """Return a stack with these clients. By default it has no dashboard, which takes a fifth of the time."""
    settings.setdefault("dashboard", False)
    context = AUTH | {"etcd:clients": list(clients)} | {f"etcd:{key}": value for key, value in settings.items()}
    return make_stack({key: value for key, value in context.items() if value is not None})


def template_of(*clients, **settings):
    return Template.from_stack(stack_of(*clients, **settings)).to_json()
