"""Keeps the AWS variables and the proxies of the user's shell from affecting the lab and the tests.

The local AWS, the hosts and etcd need none of this, because they inherit only the variables that ``starter.py`` names.
"""

import os
import urllib.request
from functools import cache
from typing import TYPE_CHECKING, Final
from urllib.parse import urlsplit

from etcd_aws_cdk.support.jsii_cache import CACHE_VARIABLE, is_cache_refused
from lab.loopback_only.sitecustomize import is_loopback
from lab.paths import HOME

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

NO_ACCOUNT: Final = {
    "AWS_CONFIG_FILE": os.devnull,
    "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
    "AWS_EC2_METADATA_DISABLED": "true",
    "BOTO_CONFIG": os.devnull,
}
"""With these variables, AWS's tools find no settings or credentials in files, and ask no metadata service."""
NO_RELEASE_PAGE: Final = {"ETCD_AWS_RELEASE_SERVER": "http://127.0.0.1:0"}
"""Keeps ``etcd-aws init`` from asking GitHub for etcd's releases. No server can listen on this port."""
# botocore and the CDK CLI do not understand ranges, so the address of the local AWS is named too.
_LAB_HOSTS: Final = ("localhost", "127.0.0.1", "127.0.0.0/8", ".etcd.internal")


def isolated(shell: Mapping[str, str]) -> dict[str, str]:
    """Return a shell's variables without its AWS account and GitHub, and with its proxies for downloads only."""
    kept = {name: value for name, value in shell.items() if not name.startswith("AWS_")}
    return kept | NO_ACCOUNT | NO_RELEASE_PAGE | _proxy_exemptions(shell)


@cache
def isolate_this_process() -> None:
    """Apply :func:`isolated` to this process, and so to its clients and to everything that it starts.

    Only the first call has an effect, because AWS variables that are set later are meant for a lab.
    """
    environment = isolated(os.environ)
    for name in os.environ.keys() - environment.keys():
        del os.environ[name]
    os.environ.update(environment)

    # Only if the shell has a proxy, because some tests set a proxy to show that the product ignores it.
    if "no_proxy" in environment:
        _exempt_loopback_in_urllib()


def project_home(home: Path = HOME) -> dict[str, str]:
    """Create a home in the project's folder, and return the variables with which CDK can run there.

    CDK's runtime refuses its cache in every clone that was made with the umask 002.
    """
    home.mkdir(mode=0o700, parents=True, exist_ok=True)
    if is_cache_refused(home):
        return {"HOME": str(home), CACHE_VARIABLE: "disabled"}
    return {"HOME": str(home)}


def _exempt_loopback_in_urllib() -> None:
    """Make up for urllib, which understands no ranges. botocore uses the same function, if it is imported later."""
    is_exempt = urllib.request.proxy_bypass

    def proxy_bypass(host: str) -> bool:
        return is_loopback(urlsplit(f"//{host}").hostname) or bool(is_exempt(host))

    urllib.request.proxy_bypass = proxy_bypass  # type: ignore[assignment]


def _proxy_exemptions(shell: Mapping[str, str]) -> dict[str, str]:
    """Return each variable that lists the hosts to reach without a proxy, with the lab's hosts added."""
    proxy_variables = [name for name in shell if name.lower().endswith("_proxy")]
    if not proxy_variables:
        return {}

    # Programs differ in which spelling they prefer, and the CDK CLI prefers npm_config_no_proxy to both.
    names = {"no_proxy", "NO_PROXY", *(name for name in proxy_variables if name.lower().endswith("no_proxy"))}
    fallback = shell.get("no_proxy") or shell.get("NO_PROXY", "")
    return {name: _with_lab_hosts(shell.get(name) or fallback) for name in sorted(names)}


def _with_lab_hosts(no_proxy: str) -> str:
    if no_proxy == "*":  # as part of a list, it would no longer mean all hosts
        return no_proxy
    hosts = [host for host in no_proxy.split(",") if host]
    return ",".join(dict.fromkeys([*hosts, *_LAB_HOSTS]))
