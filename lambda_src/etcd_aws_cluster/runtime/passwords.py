"""Reads passwords from the secrets that the stack has created for its etcd users (docs/contributing/decisions/0031).

Operators edit these secrets by hand, so a secret's text may be invalid, and etcd may not have its password yet.
"""

from functools import partial

from ..api.clients import FUNCTIONS_USER
from ..aws.secrets import SecretVersions
from ..core.access.secret_fields import parse_fields
from ..core.errors import AwsError, InvalidSecretError
from ..etcd.login import User

MAX_PASSWORD_BYTES = 72
"""etcd hashes passwords with bcrypt, which accepts no more."""
_UNDO_EDIT = (
    "make its working version current again, and then change the password "
    "(docs/users.md#undo-an-edit-of-the-functions-secret)"
)


def read_password(secrets: SecretVersions, secret: str, user: str) -> str:
    """Return the password in the current version of a user's secret. Only this password may be set in etcd.

    Raises:
        InvalidSecretError: The secret has no password that etcd could store.
    """
    try:
        return _parse_password(secrets.read_current(secret))
    except InvalidSecretError as error:
        # Another edit of the functions' secret would remove the label AWSPREVIOUS from their working password.
        remedy = f"Instead of editing it again, {_UNDO_EDIT}" if user == FUNCTIONS_USER else "Correct the secret"
        raise InvalidSecretError(f"the secret {secret} {error}. {remedy}") from None


def read_previous_password(secrets: SecretVersions, secret: str) -> str | None:
    """Return the password in a secret's previous version, or None if there is no valid one.

    Use it only to log in. The operator may have replaced it because it has leaked.
    """
    text = secrets.read_previous(secret)
    if text is None:
        return None
    try:
        return _parse_password(text)
    except InvalidSecretError:
        return None


def read_functions_user(secrets: SecretVersions, secret: str) -> User:
    """Return the functions' login. It has the previous password if the secret's current version is invalid.

    Raises:
        InvalidSecretError: Neither version supplies a password.
    """
    try:
        password = read_password(secrets, secret, FUNCTIONS_USER)
    except InvalidSecretError as error:
        return _user_with_previous_password(secrets, secret, problem=str(error))

    return User(
        FUNCTIONS_USER,
        password,
        read_previous_password=partial(read_previous_password, secrets, secret),
        advice=f"if {secret} was edited twice, {_UNDO_EDIT}",
    )


def _user_with_previous_password(secrets: SecretVersions, secret: str, *, problem: str) -> User:
    try:
        password = read_previous_password(secrets, secret)
    except AwsError as error:
        raise InvalidSecretError(f"{problem}; the previous password cannot be read: {error}") from error
    if password is None:
        raise InvalidSecretError(problem)
    return User(FUNCTIONS_USER, password, advice=problem, has_invalid_secret=True)


def _parse_password(text: str) -> str:
    """Return the field ``password``. The field ``username`` is ignored, because the stack knows whose secret it is."""
    fields = parse_fields(text)
    if fields is None:
        raise InvalidSecretError("is not a JSON object with the field password")

    password = fields.get("password")
    if not isinstance(password, str) or not password:
        raise InvalidSecretError("has a field password that is missing, empty or not a string")

    try:
        size = len(password.encode())
    except UnicodeEncodeError:  # JSON allows half of a surrogate pair
        raise InvalidSecretError("has a password that is not valid Unicode") from None
    if size > MAX_PASSWORD_BYTES:
        raise InvalidSecretError(f"has a password of more than {MAX_PASSWORD_BYTES} bytes, which etcd refuses")
    return password
