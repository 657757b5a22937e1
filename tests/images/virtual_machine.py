"""Boots a kernel in QEMU, which emulates the processor of a Graviton2 instance."""

import shlex
import socket
import subprocess
import time
from contextlib import contextmanager

from tests.fakes.fake_host_aws import ADDRESS
from tests.images.guest_image import SHELL_PORT, guest_packages, native_tools
from tests.images.vpc import private_network
from tools.debian import native_command

CLIENT_PORT = 2379
WAIT_S = 900
_POLL_S = 5
_EXIT_MARKER = "exit code of the script: "
_KERNEL_ARGUMENTS = (
    "root=/dev/nvme0n1 rootwait rw console=ttyAMA0 panic=-1 systemd.firstboot=off "
    # Without periodic writeback, a power cut loses what no program has synced, however slow the emulation is.
    "sysctl.vm.dirty_writeback_centisecs=0"
)


@contextmanager
def virtual_machine(folder, disks):
    """Yield a machine that is off, and move this thread into a network namespace without a route to the outside.

    The guest reaches only the servers in that namespace. Its client port is forwarded from 127.0.0.1 there.
    """
    machine = VirtualMachine(folder, disks)
    with private_network():
        try:
            yield machine
        finally:
            machine.cut_power()


class VirtualMachine:
    """A machine with NVMe disks, of which the first is the root. Create it with ``virtual_machine``."""

    def __init__(self, folder, disks):
        self._console = folder / "console"
        self._console.touch()
        self._command = _qemu_command(self._console, disks)
        self._process = None
        self._shell = None

    def power_on(self):
        """Boot, and wait until cloud-init has finished."""
        last_message = "Datasource DataSourceNoCloud"
        earlier_boots = self.console().count(last_message)
        self._process = subprocess.Popen(self._command, stdin=subprocess.DEVNULL)
        self.wait_for(lambda: self.console().count(last_message) > earlier_boots, "the end of the boot")

        # All scripts share this connection, because each new one costs the guest a unit. The file keeps it open.
        with socket.create_connection(("127.0.0.1", SHELL_PORT), timeout=WAIT_S) as connection:
            self._shell = connection.makefile("rw", errors="replace")

    def cut_power(self):
        """Kill QEMU, which loses the guest's page cache."""
        if self._process is not None:
            self._process.kill()
            self._process.wait()
            self._process = None
        if self._shell is not None:
            self._shell.close()
            self._shell = None

    def console(self):
        """Return the serial console's output of all boots."""
        return self._console.read_text(errors="replace")

    def wait_for(self, condition, what):
        """Call ``condition`` until its result is true."""
        deadline = time.monotonic() + WAIT_S
        while not condition():
            assert self._process.poll() is None, f"QEMU has exited\n{self.console()[-5000:]}"
            assert time.monotonic() < deadline, f"not within {WAIT_S} s: {what}\n{self.console()[-5000:]}"
            time.sleep(_POLL_S)

    def shell(self, script):
        """Run a script as root, check that it succeeds, and return its output and error output."""
        self._shell.write(f"sh -ec {shlex.quote(script)} </dev/null 2>&1; printf '\\n{_EXIT_MARKER}%s\\n' $?\n")
        self._shell.flush()

        output = ""
        while not (line := self._shell.readline()).startswith(_EXIT_MARKER):
            assert line, f"the shell has exited during {script}: {output}"
            output += line
        assert line == f"{_EXIT_MARKER}0\n", f"{script}: {output}"
        return output.strip()

    def unit_property(self, unit, name):
        return self.shell(f"systemctl show --property={name} --value {unit}")

    def journal(self, unit):
        """Return a unit's log since the last boot."""
        return self.shell(f"journalctl --boot --unit={shlex.quote(unit)} --output=cat")


def _qemu_command(console, disks):
    (kernel,) = guest_packages().glob("boot/vmlinuz-*")
    forwards = ",".join(f"hostfwd=tcp:127.0.0.1:{port}-:{port}" for port in (SHELL_PORT, CLIENT_PORT))
    command = [
        *("setpriv", "--pdeathsig", "KILL"),  # QEMU must not outlive a test run that is killed
        *native_command(native_tools(), "usr/bin/qemu-system-aarch64"),
        *("-machine", "virt", "-accel", "tcg", "-cpu", "neoverse-n1", "-m", "4G"),
        *("-nodefaults", "-no-user-config", "-no-reboot", "-display", "none"),
        *("-kernel", kernel, "-append", _KERNEL_ARGUMENTS),
        *("-chardev", f"file,id=console,path={console},append=on", "-serial", "chardev:console"),
        *("-netdev", f"user,id=vpc,ipv6=off,net=10.0.0.0/24,dhcpstart={ADDRESS},{forwards}"),
        *("-device", "virtio-net-pci,netdev=vpc,romfile="),
    ]
    for disk in disks:
        # The test kills QEMU and not this computer, so the guest's flushes need not reach the real disk.
        command += ["-drive", f"file={disk},format=raw,if=none,cache=unsafe,id={disk.stem}"]
        command += ["-device", f"nvme,serial={disk.stem},drive={disk.stem}"]
    return command
