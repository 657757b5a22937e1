"""What Parameter Store may respond when the agent reads the record."""

from tests.fakes.fake_host_aws import (
    parameter,
    ssm_error,
)
from tests.support.agent_records import a_record, an_entry, two_others

LISTED = parameter(a_record(an_entry(), *two_others()))
STARTED = parameter(a_record(an_entry(started=True), *two_others()))
UNLISTED = parameter(a_record(*two_others()))
NO_RECORD = ssm_error("ParameterNotFound")
DENIED = ssm_error("AccessDeniedException", message="not authorized")
