"""A repeated key is refused in JSON that is given as text, as with ``cdk deploy -c``.

Also tests infra/etcd_aws_cdk/settings/text.py.
"""

import pytest

from etcd_aws_cdk.settings.clusters import clusters_from_context
from etcd_aws_cdk.settings.model import SettingsError

CLIENT = '{"role": "shop", "user": "shop", "write": ["/cart/"], "write": ["/"]}'
TWO_PREFIXES = "write: got ['/cart/'] and ['/']"


@pytest.mark.parametrize(
    ("setting", "text", "repetition"),
    [
        ("clients", f"[{CLIENT}]", TWO_PREFIXES),
        ("clients", f" {CLIENT}", TWO_PREFIXES),
        ("clusters", '[{"cluster_name": "orders", "size": 5, "size": 1}]', "size: got 5 and 1"),
        ("clusters", f'[{{"cluster_name": "orders", "clients": [{CLIENT}]}}]', TWO_PREFIXES),
        ("tags", '{"team": "shop", "team": "bank"}', "team: got 'shop' and 'bank'"),
    ],
)
def test_a_key_with_two_values_is_refused(setting, text, repetition):
    with pytest.raises(SettingsError) as refusal:
        clusters_from_context({f"etcd:{setting}": text})

    assert str(refusal.value) == f"etcd:{setting}: {repetition}, expected this key once"


def test_a_key_may_be_repeated_with_the_same_value_as_in_a_file():
    (settings,) = clusters_from_context({"etcd:clusters": '[{"cluster_name": "orders", "size": 5, "size": 5}]'})
    assert settings.size == 5
