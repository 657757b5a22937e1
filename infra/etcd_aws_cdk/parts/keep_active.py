"""The rule that keeps the functions in the VPC ready to be invoked."""

from aws_cdk import Duration
from aws_cdk import aws_events as events
from aws_cdk import aws_events_targets as targets
from constructs import Construct

from etcd_aws_cluster.api.handlers import KEEP_ACTIVE_REQUEST, Handler

from ..support.functions import Functions

_SCHEDULED = (Handler.CONTROLLER, Handler.BACKUP)
"""These functions run at least once a day anyway, also while the cluster is stopped."""


class KeepActive(Construct):
    """Invokes the functions in the VPC that have no schedule of their own, once a day.

    Lambda makes a function in a VPC inactive after 14 idle days, and its next invocation then fails:
    https://docs.aws.amazon.com/lambda/latest/dg/functions-states.html

    One rule serves all these functions, because rules have a quota. A rule can have up to five targets.
    """

    def __init__(self, scope: Construct, construct_id: str, *, functions: Functions) -> None:
        super().__init__(scope, construct_id)
        request = events.RuleTargetInput.from_object(KEEP_ACTIVE_REQUEST)
        idle_functions = [function for handler, function in functions.in_vpc.items() if handler not in _SCHEDULED]
        events.Rule(
            self,
            "Rule",
            description=f"Keeps the idle functions of {functions.settings.cluster_name} from becoming inactive",
            schedule=events.Schedule.rate(Duration.days(1)),
            targets=[targets.LambdaFunction(function, event=request) for function in idle_functions],
        )
