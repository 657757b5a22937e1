"""The members' machine image: the one in ``ami_id``, or the publisher's newest."""

import hashlib

import jsii
from aws_cdk import CfnParameter, ContextProvider, Stack
from aws_cdk import aws_ec2 as ec2
from aws_cdk import aws_iam as iam
from aws_cdk import aws_lambda as lambda_
from constructs import Construct

from ..settings.model import Settings
from ..support.functions import allow_wildcard
from .network import has_environment

# The public parameters that name each publisher's newest image. Only AWS can write parameters below /aws/service/.
_IMAGE_PARAMETERS = {
    # AWS moves it to a new kernel each year: https://docs.aws.amazon.com/linux/al2023/ug/kernel-lifecycle.html
    "amazon-linux-2023": "/aws/service/ami-amazon-linux-latest/al2023-ami-kernel-default-{amazon}",
    # https://documentation.ubuntu.com/aws/aws-how-to/instances/find-ubuntu-images/
    "ubuntu": "/aws/service/canonical/ubuntu/server/24.04/stable/current/{ubuntu}/hvm/ebs-gp3/ami-id",
    "ubuntu-26.04": "/aws/service/canonical/ubuntu/server/26.04/stable/current/{ubuntu}/hvm/ebs-gp3/ami-id",
}
_ROOT_DEVICES = {
    "amazon-linux-2023": "/dev/xvda",
    "ubuntu": "/dev/sda1",
    "ubuntu-26.04": "/dev/sda1",
    "flatcar": "/dev/xvda",
}
_PROCESSORS = {
    ec2.InstanceArchitecture.X86_64: ("amd64", "x86_64"),
    ec2.InstanceArchitecture.ARM_64: ("arm64", "arm64"),
}


@jsii.implements(ec2.IMachineImage)
class Image:
    """The machine image in the members' launch template.

    The CDK CLI looks up the newest image once, and keeps its id in cdk.context.json. Otherwise any deployment could
    replace all instances. Auto Scaling could look the image up at each launch, but it then refuses the instance
    refreshes that CloudFormation starts:
    https://docs.aws.amazon.com/autoscaling/ec2/userguide/using-systems-manager-parameters.html

    Attributes:
        image_id: The image's id. It is a token if CloudFormation looks up the image in each update of the stack.
        parameter: With a maintenance window, the stack parameter through which CloudFormation looks up the image.
    """

    def __init__(self, scope: Construct, settings: Settings) -> None:
        self.parameter: CfnParameter | None = None
        ssm_name = newest_image_parameter(settings)
        if settings.ami_id:
            self.image_id = settings.ami_id
        elif settings.maintenance_window:  # CloudFormation looks up the newest image on each update of the stack
            self.parameter = CfnParameter(
                scope,
                "Image",
                type="AWS::SSM::Parameter::Value<AWS::EC2::Image::Id>",
                default=ssm_name,
                description="The parameter that names the members' newest machine image. Leave it as it is.",
            )
            # A deployed stack keeps a parameter's value even if its default changes. So the parameter's id depends on
            # that default, and another default creates a new parameter.
            self.parameter.override_logical_id(image_parameter_id(settings))
            self.image_id = self.parameter.value_as_string
        elif has_environment(Stack.of(scope)):  # the CDK CLI looks up the image once, and keeps it in cdk.context.json
            query = {"parameterName": ssm_name}
            lookup = ContextProvider.get_value(scope, provider="ssm", props=query, dummy_value="ami-12345678")
            self.image_id = str(lookup.value)
        else:  # without an account and a region, the CDK CLI cannot look up the image, so CloudFormation does
            self.image_id = ec2.MachineImage.from_ssm_parameter(ssm_name).get_image(scope).image_id

    def get_image(self, _scope: Construct) -> ec2.MachineImageConfig:
        """Implement ``IMachineImage``. CDK's own class for an image id cannot be used, because it needs the region."""
        return ec2.MachineImageConfig(
            image_id=self.image_id, os_type=ec2.OperatingSystemType.LINUX, user_data=ec2.UserData.for_linux()
        )


def processor_names(settings: Settings) -> tuple[str, str]:
    """Return the instances' CPU architecture in two spellings, such as ``("amd64", "x86_64")``.

    etcd and Ubuntu use the first spelling, and Amazon Linux uses the second.
    """
    return _PROCESSORS[ec2.InstanceType(settings.instance_type).architecture]


def root_device(settings: Settings) -> str:
    """Return the device under which the launch template describes the root volume."""
    return settings.root_device_name or _ROOT_DEVICES[settings.operating_system]


def newest_image_parameter(settings: Settings) -> str:
    """Return AWS's public SSM parameter that names the newest image. Empty for Flatcar and for an attached group."""
    ubuntu_spelling, amazon_spelling = processor_names(settings)  # such as amd64 and x86_64
    if settings.attach:
        return ""
    pattern = _IMAGE_PARAMETERS.get(settings.operating_system, "")
    return pattern.format(amazon=amazon_spelling, ubuntu=ubuntu_spelling)


def image_parameter_id(settings: Settings) -> str:
    """Return the logical id of the stack parameter for the image, such as ``OrdersImage1A2B3C4D``."""
    digest = hashlib.sha256(newest_image_parameter(settings).encode()).hexdigest()[:8]
    words = f"{settings.cluster_name} image {digest}".title()
    return "".join(character for character in words if character.isalnum())


def allow_reading_images(function: lambda_.Function, settings: Settings) -> None:
    """Give a function the permissions and the setting that it needs to compare the members' image with the newest."""
    allow_wildcard(function, ["ec2:DescribeImages"], "*", "AWS has no resource-level permissions for describe calls.")
    if name := newest_image_parameter(settings):
        function.add_environment("NEWEST_IMAGE", name)
        path = name[1:]  # without the leading slash, which format_arn adds itself
        arn = Stack.of(function).format_arn(service="ssm", account="", resource="parameter", resource_name=path)
        function.add_to_role_policy(iam.PolicyStatement(actions=["ssm:GetParameters"], resources=[arn]))
