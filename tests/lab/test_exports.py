"""The lab's CloudFormation protects an export while another stack imports it."""

import json

from lab import Lab
from tests.lab.waiting import SETTLE_S

IMPORT = {"Fn::ImportValue": "Data-secret"}


def template(parameter, value, *, exported=None):
    """Return a stack with one SSM parameter, which exports a value as STACK-secret if it gets one."""
    properties = {"Name": parameter, "Type": "String", "Value": value}
    body = {"Resources": {"Stored": {"Type": "AWS::SSM::Parameter", "Properties": properties}}}
    if exported:
        body["Outputs"] = {"Secret": {"Value": exported, "Export": {"Name": {"Fn::Sub": "${AWS::StackName}-secret"}}}}
    return json.dumps(body)


def test_an_export_can_be_changed_or_removed_only_while_no_stack_imports_it(tmp_path):
    with Lab(tmp_path, simulated_hosts=False) as lab:
        cloudformation = lab.client("cloudformation")

        def run(operation, stack, body):
            """Create or update a stack, and return its final status."""
            operation(StackName=stack, TemplateBody=body)

            def final_status():
                status = cloudformation.describe_stacks(StackName=stack)["Stacks"][0]["StackStatus"]
                return None if status.endswith("_IN_PROGRESS") else status

            return lab.wait_for(final_status, SETTLE_S, f"the deployment of {stack}")

        def update_data(value, exported):
            return run(cloudformation.update_stack, "Data", template("/data", value, exported=exported))

        def reasons():
            events = cloudformation.describe_stack_events(StackName="Data")["StackEvents"]
            return [event.get("ResourceStatusReason") for event in events]

        def exports():
            return {export["Name"]: export["Value"] for export in cloudformation.list_exports()["Exports"]}

        run(cloudformation.create_stack, "Data", template("/data", "first", exported="old"))
        run(cloudformation.create_stack, "Shop", template("/shop", IMPORT))

        assert update_data("second", exported=None) == "UPDATE_ROLLBACK_COMPLETE"
        assert "Export Data-secret cannot be deleted as it is in use by Shop" in reasons()
        assert lab.ssm.get_parameter(Name="/data")["Parameter"]["Version"] == 1, "no resource was updated"

        assert update_data("second", exported="new") == "UPDATE_ROLLBACK_COMPLETE"
        assert "Export Data-secret cannot be updated as it is in use by Shop" in reasons()

        assert update_data("second", exported="old") == "UPDATE_COMPLETE"
        assert exports() == {"Data-secret": "old"}

        assert run(cloudformation.update_stack, "Shop", template("/shop", "literal")) == "UPDATE_COMPLETE"
        assert update_data("second", exported="new") == "UPDATE_COMPLETE"
        assert update_data("second", exported=None) == "UPDATE_COMPLETE"
        assert exports() == {}
