"""The class ``Lab``, which starts the simulated AWS and the hosts, deploys the stack, and operates the cluster."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Self

from acceptance.window import open_window
from etcd_aws_cdk.settings.etcd_versions import RECOMMENDED
from etcd_aws_cluster.api.names import ACTIVE_REFRESH_STATES, stack_name
from lab import clock, processes
from lab.client_tls import ROLE
from lab.control import ControlError
from lab.deployment import ACCOUNT, Deployment, create_toolkit_stack, function_platform
from lab.etcds import ANY_RELEASE, Etcds
from lab.fault_injection import FaultInjection
from lab.loopback_only import sealed
from lab.old_group import OldGroup, old_group
from lab.paths import CACHE, DEFAULT_DIRECTORY, ETCDS, ROOT, LabError
from lab.proxies import proxy_group
from lab.settings import OPERATOR_ROLE, OPERATOR_SESSION, with_lab_client
from lab.setup import agent_bundle, ministack_python
from lab.site import LabState, free_cidr
from lab.starter import AWS_LOG, Starter, can_mount
from tools.etcd import etcd as fetched_etcd

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

_START_S: Final = 120.0


class Lab(FaultInjection):
    """A lab that keeps its files in one folder. As a context manager, it starts and stops all its processes.

    Args:
        directory: the folder for the lab's files. The default is the folder that ``make lab-up`` uses.
        etcd: a binary for all hosts, with etcdctl beside it. By default a host runs the release that its stack names.
        etcds: binaries to run in place of certain releases, by release.
        account: the id of the AWS account. :meth:`deploy` works only with the default.
        detached: keep running after this process ends. Otherwise the lab dies with the thread that started it.
        enforce_iam: the local AWS checks signatures and the policies of roles, as AWS does.
        links: route the traffic between members through proxies, so that :meth:`cut_links` can block it.
        small_disks: give each host a disk that :meth:`fill_disk` can fill. This needs the right to mount.
        clock_steps: let :meth:`step_clock` change the clock of the controller and the agents, on x86-64.
        simulated_hosts: run the agent and etcd for each instance. Otherwise the caller has to boot the instances.
    """

    def __init__(
        self,
        directory: Path = DEFAULT_DIRECTORY,
        *,
        etcd: Path | None = None,
        etcds: Mapping[str, Path] | None = None,
        account: str = ACCOUNT,
        detached: bool = False,
        enforce_iam: bool = True,
        links: bool = False,
        small_disks: bool = False,
        clock_steps: bool = False,
        simulated_hosts: bool = True,
    ) -> None:
        super().__init__(directory)
        self._sources = ROOT
        self._etcd = etcd
        self._etcds = etcds or {}
        self._account = account
        self._enforce_iam = enforce_iam
        self._links = links
        self._small_disks = small_disks
        self._clock_steps = clock_steps
        self._simulated_hosts = simulated_hosts
        self._preexec = None if detached else processes.dies_with_parent

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.down()

    # -- start and stop -----------------------------------------------------------------------------------------------

    def start(self) -> None:
        """Start the local AWS and the hosts, unless they are already running.

        Raises:
            LabError: something did not start; the message has the end of its log.
        """
        if self.is_running:
            return
        self._stop_processes()
        python, agent = ministack_python(), agent_bundle(self._sources)
        etcd = (self._etcd or fetched_etcd() / "etcd").resolve()
        for program in (etcd, etcd.with_name("etcdctl")):
            if not os.access(program, os.X_OK):
                raise LabError(f"--etcd {etcd}: there is no program {program}")
        self._forget()
        for leftover in ("instances", "client", ETCDS):
            shutil.rmtree(self.directory / leftover, ignore_errors=True)
        for release, binary in {**self._etcds, **({ANY_RELEASE: etcd} if self._etcd else {})}.items():
            Etcds(self.directory / ETCDS).add(release, binary)
        self.directory.mkdir(parents=True, exist_ok=True)
        small_disks = self._small_disks and can_mount(self.directory)
        clock_steps = self._clock_steps and clock.can_step()
        clock.set_offset(self.directory, 0)
        # Labs that start at the same time must not choose the same ports and network.
        with processes.one_at_a_time(CACHE / "lab-start.lock"):
            aws_port, control_port = processes.free_ports(2)
            self._state = LabState(aws_port=aws_port, control_port=control_port, cidr=free_cidr(), etcd=str(etcd))
            self._state.account = self._account
            self._state.enforce_iam = self._enforce_iam
            self._state.links = self._links
            self._state.small_disks = small_disks
            self._state.clock_steps = clock_steps
            self._start_processes(python, agent)

    def _start_processes(self, python: Path, agent: Path) -> None:
        starter = Starter(self.state, self.directory, self._preexec)
        try:
            starter.start_aws(python)
            self.wait_for(self._aws_answers, _START_S, "the local AWS to answer")
            if self._simulated_hosts:
                starter.start_hosts(self._link_agent(agent))
        except BaseException:
            self.down()
            raise

    def down(self) -> None:
        """Stop all processes of this lab, and delete the instances' data. Their logs stay."""
        self._stop_processes()
        clock.tidy()
        for folder in (self.directory / "tmp", *self.directory.glob("instances/*/var")):
            shutil.rmtree(folder, ignore_errors=True)
        (self.directory / "state.json").unlink(missing_ok=True)
        self._forget()

    @property
    def is_running(self) -> bool:
        """Whether the local AWS and the hosts are running."""
        try:
            return all(process.is_alive for process in self.state.processes.values())
        except LabError:
            return False

    # -- deploying ----------------------------------------------------------------------------------------------------

    def use_sources(self, sources: Path) -> None:
        """Use another checkout, such as an earlier release, for later deployments and for agents that start later."""
        self._sources = sources
        self._link_agent(agent_bundle(sources))

    def _link_agent(self, bundle: Path) -> Path:
        """Make the hosts run this bundle of the agent, and return the path at which they find it."""
        link = self.directory / "agent"
        link.unlink(missing_ok=True)
        link.symlink_to(bundle.parent)  # the whole folder, because the bundle unpacks itself there
        return link / bundle.name

    def deploy(
        self,
        context: Mapping[str, str] | None = None,
        say: Callable[[str], None] = lambda _: None,
        *,
        example: str = "",
        cdk_cli: bool = False,
    ) -> None:
        """Deploy the stack, or update it.

        Args:
            context: settings of the app, for example ``{"etcd:cluster_name": "blue"}``. etcd is by default the
                recommended version.
            say: called with a progress message before each step.
            example: deploy this app of ``examples/`` in place of the project's.
            cdk_cli: run the real ``cdk synth`` and ``cdk deploy``. By default the lab does the same in less time.

        Raises:
            LabError: synth or deployment failed.
        """
        state = self.state
        context = context or {}
        deployment = self._deployment
        say("cdk synth builds the function, the agent and the template (the first time up to a minute)")
        app = self.synthesize(context, example=example, cdk_cli=cdk_cli)
        if not state.app:
            self._make_roles()
            create_toolkit_stack(self.client("cloudformation"))
        if cdk_cli:
            say(f"cdk deploy makes the stack (log: {self.directory / 'cdk.log'})")
            deployment.deploy(app)
        else:
            deployment.deploy_through_api(app, self.client)
        state.cluster, state.app = context.get("etcd:cluster_name", "etcd"), str(app)
        state.save(self.directory)

    def synthesize(self, context: Mapping[str, str], *, example: str = "", cdk_cli: bool = False) -> Path:
        """Download and build all that :meth:`deploy` needs, and return the folder of the synthesized app."""
        requested = with_lab_client(context)
        network = {} if "etcd:vpc_id" in requested else {"etcd:vpc_cidr": self.state.cidr}
        version = {} if "etcd:attach" in requested or self._etcd else {"etcd:etcd_version": RECOMMENDED}
        settings = {**network, **version, **function_platform(), **requested}
        Etcds(self.directory / ETCDS).fetch(settings)
        app = ["-m", "lab.example", example] if example else []
        return self._deployment.synth(settings, *app, cdk_cli=cdk_cli)

    def _make_roles(self) -> None:
        """Create the IAM roles that must exist before the deployment."""
        iam = self.client("iam")
        with suppress(iam.exceptions.EntityAlreadyExistsException):  # after a first deployment that failed
            self.make_role(ROLE)
            self.make_role(OPERATOR_ROLE)
            everything = json.dumps({"Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}]})
            iam.put_role_policy(RoleName=OPERATOR_ROLE, PolicyName="administrator", PolicyDocument=everything)
            # As in an account that has had a group before. Otherwise the first deployment waits a minute.
            iam.create_service_linked_role(AWSServiceName="autoscaling.amazonaws.com")

    def make_role(self, name: str) -> None:
        """Create an IAM role without permissions, which everybody in the account may assume."""
        account = f"arn:aws:iam::{self.state.account}:root"
        root = {"Effect": "Allow", "Principal": {"AWS": account}, "Action": "sts:AssumeRole"}
        trust = json.dumps({"Version": "2012-10-17", "Statement": [root]})
        self.client("iam").create_role(RoleName=name, AssumeRolePolicyDocument=trust)

    def configure_controller(self, *, timeout_s: int | None = None, **settings: float) -> None:
        """Change settings of the controller's function without a deployment (``runtime.settings``)."""
        functions = self.client("lambda")
        for function in functions.list_functions()["Functions"]:
            if function["Handler"] == "etcd_aws_cluster.handler.handle":
                variables = function["Environment"]["Variables"]
                current = json.loads(variables["SETTINGS"])
                for name, value in settings.items():
                    section = current["policy"] if name in current["policy"] else current
                    section[name] = value
                variables["SETTINGS"] = json.dumps(current)
                functions.update_function_configuration(
                    FunctionName=function["FunctionName"],
                    Environment={"Variables": variables},
                    Timeout=timeout_s or function["Timeout"],
                )

    def disable_deletion_protection(self) -> None:
        """Allow the deletion of the cluster's stack, which the production settings protect."""
        self.client("cloudformation").update_termination_protection(
            StackName=stack_name(self.state.cluster), EnableTerminationProtection=False
        )

    def destroy(self) -> None:
        """Destroy the stack with the real CDK CLI. Its instances go through their termination hooks.

        Raises:
            LabError: nothing was deployed, or ``cdk destroy`` failed.
        """
        if not self.state.app:
            raise LabError("nothing is deployed")
        self._deployment.destroy(Path(self.state.app))
        self.tls.forget()

    def add_proxy_group(self, name: str, *, size: int = 1, by_tag: bool = False) -> None:
        """Add an Auto Scaling group whose hosts are etcd proxies of the cluster.

        Args:
            name: name of the new group.
            size: number of its hosts.
            by_tag: let the proxies find the cluster's group by its ``Name`` tag.
        """
        proxy_group(self.client, name=name, follows=self.group(), size=size, by_tag=by_tag)

    def add_old_group(self, name: str, *, size: int = 3) -> OldGroup:
        """Add a VPC and a group that runs the bash container, and make it the lab's cluster.

        Args:
            name: name of the group.
            size: number of its instances.
        """
        group = old_group(self.client, name=name, size=size, cidr=self.state.cidr)
        self.state.cluster = name
        self.state.save(self.directory)
        return group

    # -- operating ----------------------------------------------------------------------------------------------------

    def scale(self, count: int) -> None:
        """Set the group's desired capacity, and widen its minimum and maximum size if necessary."""
        group = self.group()
        self.autoscaling.update_auto_scaling_group(
            AutoScalingGroupName=self.state.cluster,
            MinSize=min(group["MinSize"], count),
            MaxSize=max(group["MaxSize"], count),
            DesiredCapacity=count,
        )

    def etcd_aws(self, command: str, *options: str, role: str = OPERATOR_ROLE) -> str:
        """Run ``etcd-aws`` on the lab's cluster, and return its output.

        Raises:
            LabError: the command failed; the message has its output.
        """
        done = self.try_etcd_aws(command, *options, role=role)
        if done.returncode:
            raise LabError(f"{done.stdout}{done.stderr}")
        return done.stdout

    def try_etcd_aws(self, command: str, *options: str, role: str = OPERATOR_ROLE) -> subprocess.CompletedProcess[str]:
        """Run ``etcd-aws`` without a terminal, and return its exit code and output."""
        environment = self.operator_environment(role)
        arguments = [sys.executable, "-m", "etcd_aws", command, self.state.cluster, *options]
        return subprocess.run(
            arguments, cwd=ROOT, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
        )

    def operator_environment(self, role: str = OPERATOR_ROLE) -> dict[str, str]:
        """Return environment variables with the credentials of a role, by default the administrator's."""
        return sealed({**os.environ, **self._as_client(role, OPERATOR_SESSION)})

    def refresh(self, **preferences: Any) -> str:
        """Start an instance refresh and return its id. By default it launches before it terminates."""
        settings = {"MinHealthyPercentage": 100, "MaxHealthyPercentage": 100, **preferences}
        response = self.autoscaling.start_instance_refresh(
            AutoScalingGroupName=self.state.cluster, Preferences=settings
        )
        return str(response["InstanceRefreshId"])

    def refresh_status(self) -> tuple[str, int]:
        """Return the status of the newest instance refresh, and the percentage that is complete."""
        response = self.autoscaling.describe_instance_refreshes(AutoScalingGroupName=self.state.cluster)
        newest = response["InstanceRefreshes"][0]
        return newest["Status"], newest.get("PercentageComplete", 0)

    def is_refreshing(self) -> bool:
        """Whether an instance refresh has not ended yet."""
        response = self.autoscaling.describe_instance_refreshes(AutoScalingGroupName=self.state.cluster)
        return any(each["Status"] in ACTIVE_REFRESH_STATES for each in response["InstanceRefreshes"])

    def publish_image(self, image_id: str, *, age_days: float = 0, boots: bool = True) -> None:
        """Publish a new Amazon Linux image. With ``boots=False``, its instances never start the agent."""
        self.control.tell("/images", image_id=image_id, age_days=age_days, boots=boots)

    def open_window(self, stack: str = "") -> None:
        """Start the maintenance window within seconds. This does not wait for the stack's update."""
        stack = stack or stack_name(self.state.cluster)
        open_window(self.client("cloudformation"), self.client("scheduler"), stack, in_s=0)

    def renew_certificates(self) -> None:
        """Make all hosts renew their certificates now, as their timers would. This does not wait for the renewal."""
        self.control.tell("/renew")

    # -- private ------------------------------------------------------------------------------------------------------

    @property
    def _deployment(self) -> Deployment:
        return Deployment(self.state.aws_endpoint, self.directory / "cdk.log", self._sources)

    def _aws_answers(self) -> bool:
        if not self.is_running:
            raise LabError(f"the local AWS ended:\n{processes.tail(self.directory / AWS_LOG)}")
        try:
            self.control.instances()
            with processes.connection(self.state.aws_port):
                return True
        except (ControlError, OSError):
            return False

    def _stop_processes(self) -> None:
        try:
            started = self.state.processes
        except LabError:
            return
        # The hosts' process goes first, and stops the agents and etcds that it has started.
        if "hosts" in started:
            processes.stop(started["hosts"])
        # The local AWS has nothing to save, and a graceful stop would wait for its open connections.
        if "local-aws" in started:
            processes.stop(started["local-aws"], grace_s=0)
        self.state.link.unlink(missing_ok=True)

    def _forget(self) -> None:
        """Drop the cached state and clients of an earlier start."""
        self._state = None
        self._clients.clear()
        self.__dict__.pop("control", None)
