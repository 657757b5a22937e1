"""Builds small CloudFormation templates."""


def template(**resources):
    """Return a template. Each keyword is a logical ID, and its value is the resource's type and properties."""
    return {
        "Resources": {
            logical_id: {"Type": resource_type, "Properties": properties}
            for logical_id, (resource_type, properties) in resources.items()
        }
    }
