"""AWS's descriptions of the launch templates of an attached group."""

import base64


def launches_by_version(user_data_by_version):
    """Respond to DescribeLaunchTemplateVersions with the user data of the requested version, such as ``lt-1:3``."""

    def respond(request):
        (version,) = request["Versions"]
        user_data = user_data_by_version[f"{request['LaunchTemplateId']}:{version}"]
        return {"LaunchTemplateVersions": [{"LaunchTemplateData": {"UserData": encoded(user_data)}}]}

    return respond


def encoded(user_data):
    return base64.b64encode(user_data.encode()).decode()


def mixed_policy(*override_templates):
    """Return a mixed instances policy with ``lt-1:3``, and an override for each template. None has no template."""
    overrides = [
        {"LaunchTemplateSpecification": {"LaunchTemplateId": template}} if template else {"InstanceType": "m5.large"}
        for template in override_templates
    ]
    main_template = {"LaunchTemplateId": "lt-1", "Version": "3"}
    return {"LaunchTemplate": {"LaunchTemplateSpecification": main_template, "Overrides": overrides}}
