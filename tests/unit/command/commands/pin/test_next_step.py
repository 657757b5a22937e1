"""The next step that ``etcd-aws pin`` prints. tests/infra/test_journeys.py follows it to a template."""

from pathlib import Path

import pytest

from tests.unit.command.commands.pin.settings import NEW, OLD, pinned, write


@pytest.mark.parametrize("release", [NEW, OLD], ids=["unchanged", "changed"])
@pytest.mark.parametrize("name", ["orders.template.json", "orders.template.url"])
def test_a_template_beside_the_settings_must_be_written_again(pin, name, release):
    write(pinned(NEW, OLD))
    Path(name).touch()

    output = pin(release)

    assert ": etcd-aws template orders\n" in output
    assert "as usual" not in output


def test_the_next_step_names_the_settings_file_but_no_bucket_which_may_be_another_accounts(pin):
    folder = Path("my cluster")
    folder.mkdir()
    write(pinned(OLD, NEW), folder / "etcd.json")
    url = "https://s3.eu-west-1.amazonaws.com/my-files/etcd-aws-cluster/orders/0123.json\n"
    (folder / "orders.template.url").write_text(url)

    output = pin(NEW, "--settings=my cluster/etcd.json")

    assert "Next: etcd-aws template orders --settings 'my cluster/etcd.json'\n" in output


def test_the_next_step_says_to_repeat_the_bucket_before_the_first_deployment(pin):
    """The first ``etcd-aws template`` may advise a pin, and no stack remembers the bucket yet."""
    write(pinned(OLD, NEW))
    Path("orders.template.json").touch()

    assert "not deployed yet, also repeat any --bucket" in pin(NEW)


def test_a_clone_with_several_clusters_deploys_only_this_stack(pin):
    Path("infra/etcd_aws_cdk").mkdir(parents=True)
    clusters = [{"cluster_name": "users"}, {"cluster_name": "orders", **pinned(OLD, NEW)}]
    write({"context": {"etcd:clusters": clusters}}, Path("cdk.json"))

    assert "Next: npx cdk deploy etcd-aws-cluster-orders\n" in pin(NEW)


def test_a_clone_with_a_template_gets_both_routes(pin):
    Path("infra/etcd_aws_cdk").mkdir(parents=True)
    write({"context": {"etcd:clusters": [{"cluster_name": "orders", **pinned(OLD, NEW)}]}}, Path("cdk.json"))
    Path("orders.template.json").touch()

    output = pin(NEW)

    assert "Next: etcd-aws template orders\n" in output
    assert "If you deploy with CDK instead: npx cdk deploy etcd-aws-cluster-orders\n" in output


@pytest.mark.parametrize(("mirror", "needs_approval"), [("s3://mirror", True), ("https://example.com", False)])
def test_only_a_mirror_in_s3_needs_an_approval(pin, mirror, needs_approval):
    write(pinned(OLD, NEW) | {"etcd_url": mirror + "/etcd-{version}-{architecture}.tar.gz"})

    assert ("asks for an approval" in pin(NEW)) == needs_approval
