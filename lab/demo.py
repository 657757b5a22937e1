"""``make demo``: a real cluster forms, heals, rolls over, grows, shrinks and sleeps, through the really deployed stack.

Exits with 0 if every step passed. Times are this machine's, from the start of each step. ``python -m lab.demo 3.5``
does the same with the newest etcd 3.5.
"""

from __future__ import annotations

import argparse
import sys
import time
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from etcd_aws_cdk.settings.etcd_versions import RECOMMENDED
from etcd_aws_cdk.settings.known_releases import newest
from etcd_aws_cdk.settings.recommended import as_context
from etcd_aws_cluster.api.parameters import Parameter
from etcd_aws_cluster.core.facts.releases import permissions_problem
from lab.clients import Clients
from lab.lab import Lab
from lab.paths import CACHE, LabError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator


_SETTLE_S: Final = 240.0
_PROXIES: Final = "etcd-proxies"
_SHOWN: Final = ("Pending:Wait", "InService", "Terminating:Wait", "Terminated")


def main() -> int:
    """Run the demo; returns the exit code."""
    parser = argparse.ArgumentParser(prog="lab.demo", description="Show a cluster's life.")
    parser.add_argument("etcd", nargs="?", default=RECOMMENDED, choices=["3.5", "3.6", "3.7"], help="its minor version")
    minor = parser.parse_args().etcd
    began = time.monotonic()
    try:
        with Lab(CACHE / "demo") as lab:
            Demo(lab, minor).run()
    except LabError as error:
        print(f"\nFAILED: {error}", file=sys.stderr)
        return 1
    print(f"\nEvery step passed, in {time.monotonic() - began:.0f} s. To try things yourself: make lab-up")
    return 0


class Demo:
    """The steps of the demo.

    Args:
        lab: a started lab.
        minor: of the etcd that the cluster runs.
    """

    def __init__(self, lab: Lab, minor: str) -> None:
        self._lab = lab
        self._minor = minor

    def run(self) -> None:
        """Run all steps.

        Raises:
            LabError: a step failed.
        """
        self.form()
        self.follow_along()
        with Clients(self._lab.client_urls, self._lab.tls) as clients:
            self._under_writes(clients, "A host dies: kill -9 of its etcd and everything else on it", self.lose_a_host)
            self.show_member_list()
            self._under_writes(clients, "Instance refresh: all three instances are replaced", self.refresh)
            self._under_writes(clients, "Scale 3 -> 5", lambda: self.scale(5))
            self._under_writes(clients, "Scale 5 -> 3", lambda: self.scale(3))
        self.check_writes(clients)
        self.show_status()
        self.sleep(clients)
        self.lose_everything(clients)
        self.check_proxy()

    def form(self) -> None:
        """Deploy, and have three instances form a cluster."""
        with self._step("cdk deploy into the local AWS (real CLI, real stack)") as say:
            settings = as_context() | {"etcd:cluster_name": "orders", "etcd:etcd_version": self._minor}
            settings["etcd:alarm_email"] = "on-call@example.com"  # the lab sends no mail
            if permissions_problem(newest(self._minor)):
                del settings["etcd:auth"]
            self._lab.deploy(settings, cdk_cli=True)
            say("deployed")
        with self._step("Three instances form a cluster", since=self._first_launch()) as say:
            self._lab.wait_in_service(3, _SETTLE_S)
            self._narrate(say, after=0)
            self._expect_voters(3)

    def follow_along(self) -> None:
        """Have a proxy host of another group follow the cluster, found by its Name tag."""
        with self._step("A proxy host of another group follows (PROXY_ASG, ASG_BY_TAG)") as say:
            self._lab.add_proxy_group(_PROXIES, by_tag=True)
            self._lab.wait_in_service(1, _SETTLE_S, _PROXIES)
            (proxy,) = self._lab.instances(_PROXIES)
            self._lab.wait_for(lambda: self._lab.peers_file(proxy), _SETTLE_S, "the proxy's file")
            say(f"{proxy} wrote its file")
            _print_indented(self._lab.peers_file(proxy))

    def lose_a_host(self) -> None:
        """Kill a voter's host, and have it replaced."""
        victim = min(self._lab.etcdctl.voters())
        self._lab.kill(victim)
        self._lab.wait_for(lambda: victim not in self._lab.instances(), _SETTLE_S, f"{victim} to be replaced")
        self._lab.wait_in_service(3, _SETTLE_S)
        self._expect_voters(3, without={victim})

    def refresh(self) -> None:
        """Replace every instance."""
        before = set(self._lab.instances())
        self._lab.refresh()
        self._lab.wait_for(
            lambda: self._lab.refresh_status()[0] not in {"Pending", "InProgress"}, _SETTLE_S, "the refresh to end"
        )
        status, percentage = self._lab.refresh_status()
        if status != "Successful":
            raise LabError(f"the instance refresh ended as {status} at {percentage} %")
        self._lab.wait_in_service(3, _SETTLE_S)
        self._expect_voters(3, without=before)

    def scale(self, count: int) -> None:
        """Grow or shrink."""
        self._lab.scale(count)
        self._lab.wait_in_service(count, _SETTLE_S)
        self._expect_voters(count)

    def check_writes(self, clients: Clients) -> None:
        """Read every acknowledged write back."""
        with self._step("Every acknowledged write is there") as say:
            problems, history = clients.problems(), clients.history
            if problems:
                raise LabError("; ".join(problems))
            say(
                f"{len(history.writes)} of {len(history.writes)} writes found, {history.failures} tries repeated, "
                f"longest gap {history.longest_gap_s():.2f} s"
            )

    def sleep(self, clients: Clients) -> None:
        """Have no instances for a moment, as at night, and the data again after it."""
        with self._step("Stop and start: the group's size is 0, then 3 again") as say:
            self._lab.scale(0)
            self._lab.wait_for(lambda: not self._lab.instances(), _SETTLE_S, "all instances to go")
            say("no instance is left; the data is in a snapshot")
            self.scale(3)
            if problems := clients.problems():
                raise LabError("; ".join(problems))
            say(f"{len(clients.history.writes)} of {len(clients.history.writes)} writes found")

    def lose_everything(self, clients: Clients) -> None:
        """Take a snapshot, lose all hosts at once, and restore the data with one command."""
        with self._step("All hosts die just after a backup, and `etcd-aws restore orders` restores it") as say:
            self._lab.etcd_aws("backup")
            say("took a snapshot. Later writes would be lost, but the clients have stopped")
            for instance_id in self._lab.instances():
                self._lab.kill(instance_id)
            _print_indented(self._lab.etcd_aws("restore", "--yes", "--force"))
            if problems := clients.problems():
                raise LabError("; ".join(problems))
            say(f"{len(clients.history.writes)} of {len(clients.history.writes)} writes found")

    def show_member_list(self) -> None:
        """Show the member list in Parameter Store, and the peers file of the instance that has joined last."""
        with self._step("The member list in Parameter Store, and on the new host") as say:
            name = Parameter.INITIAL_CLUSTER.of(self._lab.state.cluster)
            say(name)
            _print_indented(self._lab.ssm.get_parameter(Name=name)["Parameter"]["Value"])

            launched = [each["instance"] for each in self._lab.transitions() if each.get("to") == "Pending:Wait"]
            say(f"/etc/sysconfig/etcd-peers of {launched[-1]}")
            _print_indented(self._lab.peers_file(launched[-1]))

    def show_status(self) -> None:
        """Show what an operator sees."""
        with self._step("How things stand: `etcd-aws status orders`"):
            _print_indented(self._status())

    def check_proxy(self) -> None:
        """Wait until the proxy's peers file has the current members."""
        with self._step("The proxy has followed along") as say:
            record = self._lab.record() or {}
            peer_urls = {url for member in record["members"] for url in member["peer_urls"]}
            (proxy,) = self._lab.instances(_PROXIES)
            self._lab.wait_for(
                lambda: all(url in self._lab.peers_file(proxy) for url in peer_urls), _SETTLE_S, "the proxy to catch up"
            )
            say(f"/etc/sysconfig/etcd-peers of {proxy}")
            _print_indented(self._lab.peers_file(proxy))

    # -- inside ---------------------------------------------------------------------------------------------------

    def _status(self) -> str:
        """Return the status once it says that the cluster is healthy. On a busy machine a member can be slow."""
        deadline = time.monotonic() + _SETTLE_S
        while True:
            try:
                return self._lab.etcd_aws("status")
            except LabError:
                if time.monotonic() > deadline:
                    raise

    def _under_writes(self, clients: Clients, title: str, step: Callable[[], None]) -> None:
        after, began = self._lab.newest_transition(), time.monotonic()
        with self._step(f"{title}, under writes") as say:
            step()
            self._narrate(say, after=after)
            say(f"longest time without an acknowledged write: {clients.history.longest_gap_s(since=began):.2f} s")

    @contextmanager
    def _step(self, title: str, *, since: float | None = None) -> Iterator[Callable[..., None]]:
        print(f"\n== {title}")
        began = time.monotonic() if since is None else since

        def say(text: str, at: float | None = None) -> None:
            print(f"{(time.monotonic() if at is None else at) - began:8.2f} s  {text}", flush=True)

        yield say

    def _narrate(self, say: Callable[..., None], *, after: int) -> None:
        """Print the transitions that the journal has."""
        for each in self._lab.transitions(after=after):
            if each.get("group") == _PROXIES:
                continue
            if each["kind"] == "lifecycle" and each["to"] in _SHOWN:
                say(f"{each['instance']} is {each['to']}", at=each["at"])
            elif each["kind"] == "host" and each["to"] in {"etcd-started", "etcd-ended"}:
                say(f"{each['instance']}   {each['to'].replace('-', ' ')}", at=each["at"])

    def _first_launch(self) -> float | None:
        moments = [each["at"] for each in self._lab.transitions() if each["kind"] == "lifecycle"]
        return min(moments, default=None)

    def _expect_voters(self, count: int, *, without: set[str] = frozenset()) -> None:  # type: ignore[assignment]
        """Raise LabError unless the voters are exactly the instances in service, and none of ``without``."""
        voters, serving = self._lab.etcdctl.voters(), set(self._lab.instances())
        if voters != serving or len(voters) != count or voters & without:
            raise LabError(f"expected {count} voters, the instances {serving}, without {without}; found {voters}")


def _print_indented(text: str) -> None:
    print("".join(f"            {line}\n" for line in text.splitlines()), end="")


if __name__ == "__main__":
    sys.exit(main())
