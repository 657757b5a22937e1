"""Errors and exit codes."""

from __future__ import annotations

import enum


class ExitCode(enum.IntEnum):
    """Exit codes and their meanings. 1 to 4 mean the same as in the bash container, whose 5 to 10 are not reused."""

    meaning: str

    OK = 0, "the peers file was written, or the existing one kept"
    REGION_UNKNOWN = 1, "region unknown"
    INSTANCE_ID_UNKNOWN = 2, "instance id unknown"
    PRIVATE_IP_UNKNOWN = 3, "private IPv4 address unknown"
    GROUP_UNKNOWN = 4, "CLUSTER_NAME is not set, or ASG_BY_TAG finds no group or several groups"
    METADATA_UNAVAILABLE = 11, "the instance metadata service (IMDSv2) does not respond"
    NOT_LISTED_IN_TIME = 12, "timed out waiting for the record to list this instance"
    RECORD_NOT_READ_IN_TIME = 13, "timed out trying to read the record"
    RECORD_UNUSABLE = 14, "the record is corrupt, or has a newer schema"
    MEMBER_REMOVED = 15, "refused: this member was removed from its cluster"
    DATA_LOST = 16, "refused: the member's data was lost; replace the instance"
    DATA_OF_ANOTHER_CLUSTER = 17, "refused: the data belongs to another cluster"
    ADDRESS_CHANGED = 18, "refused: the record has another address for this instance"
    CANNOT_WRITE = 19, "the disk cannot be read or written"
    NO_CERTIFICATE = 20, "no certificate: an AWS call failed, or the signer refused"
    OPENSSL_UNUSABLE = 21, "the openssl command is missing or fails"
    CERTIFICATES_UNUSABLE = 22, "refused: the certificates in HOST_TLS_SOURCE are not valid for this host"
    NOT_RESTORED = 23, "the snapshot cannot be downloaded or restored"
    USAGE = 64, "wrong option or setting"

    def __new__(cls, value: int, meaning: str) -> ExitCode:  # noqa: PYI034 - Python 3.9 has no Self
        """Create an exit code from its number and its description for the help text."""
        code = int.__new__(cls, value)
        code._value_ = value
        code.meaning = meaning
        return code


class AgentError(Exception):
    """The agent cannot continue; `exit_code` says why."""

    exit_code = ExitCode.USAGE

    def __init__(self, message: str, exit_code: ExitCode | None = None) -> None:
        super().__init__(message)
        self.exit_code = exit_code or self.exit_code  # each subclass has a default


class SettingsError(AgentError):
    """A setting has an invalid value."""


class ReadError(AgentError):
    """A call to AWS failed. This never means that something does not exist."""

    exit_code = ExitCode.RECORD_NOT_READ_IN_TIME


class RecordError(AgentError):
    """The record is corrupt, or has a newer schema than this agent supports."""

    exit_code = ExitCode.RECORD_UNUSABLE


class NoCertificateError(AgentError):
    """There is no new certificate: an AWS call failed, or the signer refused."""

    exit_code = ExitCode.NO_CERTIFICATE


class SignerFailedError(NoCertificateError):
    """The signer has failed without refusing the request, so another attempt may succeed."""


class OpensslError(AgentError):
    """The openssl command is missing or fails."""

    exit_code = ExitCode.OPENSSL_UNUSABLE


class UnusableCertificatesError(AgentError):
    """The key, certificate and CAs do not match, or the certificate is not valid for this host at this time."""

    exit_code = ExitCode.CERTIFICATES_UNUSABLE
