"""Finding the members' oldest image, and a newer one from its publisher."""

import pytest

from etcd_aws_cluster.aws.images import oldest_image
from tests.support.aws_stubs import SESSION, scripted


@pytest.mark.parametrize(
    ("running", "newest", "expected"),
    [
        (["ami-1", "ami-2"], "ami-2", ("ami-1", "ami-2")),
        (["ami-2"], "ami-2", ("ami-2", "")),
        (["ami-2"], "ami-1", ("ami-2", "")),
        (["ami-gone"], "ami-2", ("ami-gone", "ami-2")),
    ],
)
def test_the_oldest_image_is_compared_with_the_publishers(running, newest, expected):
    ec2, ssm = SESSION.client("ec2"), SESSION.client("ssm")
    images = [{"ImageId": f"ami-{month}", "CreationDate": f"2026-0{month}-01T00:00:00.000Z"} for month in (1, 2)]
    with scripted(ec2) as script, scripted(ssm) as parameters:
        script.add_response(
            "describe_instances", {"Reservations": [{"Instances": [{"ImageId": each} for each in running]}]}
        )
        parameters.add_response("get_parameters", {"Parameters": [{"Value": newest}]})
        script.add_response("describe_images", {"Images": images})
        found = oldest_image(ec2, ssm, ["i-1"], "/aws/service/newest")
    assert (found["id"], found["newer"]) == expected
