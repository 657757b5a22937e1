"""The lab's error message when the CDK CLI fails."""

from lab.deployment import failure_summary


def test_a_long_log_of_a_function_does_not_hide_the_reason() -> None:
    event = "etcd | 12:46:09 AM | UPDATE_FAILED           | Custom::EtcdSnapshot | No snapshot could be taken"
    said = failure_summary("\n".join([event, *["   INFO  snapshot"] * 1000, "the last line"]))
    assert said.startswith(event)
    assert said.endswith("the last line")
