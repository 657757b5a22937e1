"""The log lines that must not leave a host, because they hold a credential or a stored value.

Both ``grep -E`` and Go's regexp read these patterns. They stand in a systemd unit and in a shell's quotes, so they
contain no quote, backslash, dollar sign or percent sign. The CloudWatch agent matches a journal entry as JSON, in which
each quote and backslash has a further backslash. So ``..?`` stands for a quote.
"""

_ETCD_PATTERNS = (
    "simple_token:",  # a login that was slow or has failed
    "[{,] ?..?token..?:",  # the field "token", in the formats json and console
    "(auth|jwt) token: |, token is |deleting token ",  # the default format of 3.4
    "raftReq",  # at the debug level, each write with its value, token or password
    "Path:.{1,4}/[12]/|/v2/keys.*(value|Value)=",  # the v2 API, which stores keys below /1 and users below /2
)
SECRET_LINES = "|".join(_ETCD_PATTERNS)

SESSION_TOKEN_HEADER = "x-amz-security-token:"  # noqa: S105 - only its name
"""AWS's error for a wrong signature can quote this header. The console masks it, which the CloudWatch agent cannot."""

_UNPRINTABLE_MESSAGE = "MESSAGE.:.[0-9]+,"
"""journalctl exports a line with an unprintable character as a list of numbers, which no other pattern would match."""

EXCLUDED_FROM_CLOUDWATCH = f"{SECRET_LINES}|{SESSION_TOKEN_HEADER}|{_UNPRINTABLE_MESSAGE}"
