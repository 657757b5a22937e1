"""Builds the root disk of an arm64 virtual machine from Debian's packages, without running an arm64 program."""

import subprocess

from tools.debian import debian_root, native_command

SHELL_PORT = 2323
"""The guest runs a root shell for each connection to this port."""
_PACKAGES = (
    *("linux-image-cloud-arm64", "?essential", "systemd-sysv", "udev", "dbus"),
    *("cloud-init", "curl", "openssl", "e2fsprogs", "mawk"),
)
_FILES = {
    "etc/machine-id": "",
    "etc/systemd/network/dhcp.network": "[Match]\nType=ether\n[Network]\nDHCP=ipv4\nLinkLocalAddressing=no\n",
    "etc/systemd/system/shell.socket": f"[Socket]\nListenStream={SHELL_PORT}\nAccept=yes\n",
    "etc/systemd/system/shell@.service": "[Service]\nExecStart=-/bin/sh\nStandardInput=socket\n",
    "etc/systemd/system.conf.d/slow.conf": "[Manager]\nDefaultTimeoutStartSec=15min\nDefaultDeviceTimeoutSec=15min\n",
    # The guest has neither sudo nor ssh-keygen.
    "etc/cloud/cloud.cfg.d/99-no-login.cfg": "users: [root]\nssh_keys: {}\n",
}
_ENABLED_UNITS = {
    "multi-user.target": ["systemd-networkd.service", "shell.socket"],
    "network-online.target": ["systemd-networkd-wait-online.service"],
    "cloud-init.target": [
        "cloud-init-local.service",
        "cloud-init.service",
        "cloud-config.service",
        "cloud-final.service",
    ],
}


def guest_packages():
    """Return the cached root with the guest's packages."""
    return debian_root(*_PACKAGES, architecture="arm64")


def native_tools():
    """Return the cached root with QEMU and the programs that build the disk."""
    return debian_root("qemu-system-arm", "e2fsprogs", "kmod", "python3")


def write_files(root, files):
    """Write text files below a root, and create their directories."""
    for path, content in files.items():
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        (root / path).write_text(content)


def make_root(root):
    """Create a bootable root directory. This does the necessary work of the packages' installation scripts."""
    subprocess.run(["cp", "--archive", guest_packages(), root], check=True)
    write_files(root, _FILES)
    for target, units in _ENABLED_UNITS.items():
        write_files(root, {f"etc/systemd/system/{target}.d/enabled.conf": f"[Unit]\nWants={' '.join(units)}\n"})
    (root / "usr/bin/awk").symlink_to("mawk")
    (root / "var/log/journal").mkdir()

    # kmod chooses its function by the name under which it runs.
    depmod = root.with_name("depmod")
    depmod.symlink_to(native_tools() / "usr/bin/kmod")
    (modules,) = (root / "lib/modules").iterdir()
    _run_tool(depmod, "--basedir", root, modules.name)

    # Bytecode is the same on each processor, and compiling it under emulation is slow.
    _run_tool("usr/bin/python3", "-I", "-m", "compileall", "-q", *root.glob("usr/lib/python3*"))


def make_disk(root, disk):
    """Write a root directory to a new disk image."""
    _run_tool("usr/sbin/mke2fs", "-q", "-t", "ext4", "-d", root, disk, "2G")


def _run_tool(program, *arguments):
    tools = native_tools()
    environment = {"MKE2FS_CONFIG": str(tools / "etc/mke2fs.conf")}
    subprocess.run([*native_command(tools, program), *arguments], env=environment, check=True)
