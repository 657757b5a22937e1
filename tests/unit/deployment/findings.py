"""What a preflight check may find."""

from etcd_aws_cluster.api.findings import Finding

DENIED = "GetParameters for /etcd-aws-cluster/etcd/record failed: AccessDeniedException: no"
NO_ROUTE = "DescribeInstances for the region failed: ConnectTimeoutError: https://ec2.eu-west-1.amazonaws.com/"


def problems(*messages):
    return [Finding(message) for message in messages]
