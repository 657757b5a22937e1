"""Types the manual's commands into a terminal of a lab."""

import shlex
import shutil

from tests.end_to_end.functions_secret import FunctionsSecret
from tests.support.attach_guide import filled_in
from tests.support.lab_harness import next_moment
from tests.support.procedures import SAVE_VOLUME, Reader
from tests.support.volume_rescue import revision_in

_NOT_IN_THE_LAB = ("aws ec2 create-snapshots ", "aws ec2 modify-instance-attribute ")


class LabReader(Reader):
    """Keeps its files in a folder.

    Attributes:
        instance: The instance that the manual's example ID stands for.
        volume: The ``VolumeCopy`` that the reader mounts.
        moment: The time that the manual's example time stands for. By default, the time when it is first needed.
    """

    def __init__(self, lab, terminal, folder):
        super().__init__()
        self._lab = lab
        self._terminal = terminal
        self._folder = folder
        self._password = FunctionsSecret(lab).password()
        self.instance = ""
        self.volume = None
        self.moment = None

    def visit(self, link):
        if link != SAVE_VOLUME:
            super().visit(link)
            return
        self.volume.rescue_voter(self._password)  # it types that section's commands, two of them at the same time
        shutil.move(self.volume.rescued_file, self._folder / self.next_file())

    def revision(self, command):
        return revision_in(self.run(command))

    def run(self, command):
        if command.startswith(_NOT_IN_THE_LAB):
            command += " --generate-cli-skeleton output"  # this checks the parameters, and sends nothing
        if "2026-12-17T03:00" in command:
            self.moment = self.moment or next_moment(self._lab)

        values = {"i-0123456789abcdef0": self.instance, " --region REGION --profile PROFILE": ""}
        typed = filled_in(command, values | {"2026-12-17T03:00": f"'{self.moment}'"})
        if command.startswith("etcd-aws status "):
            typed += " || [ $? = 1 ]"  # the cluster is not healthy
        elif command.startswith("etcd-aws "):
            _, subcommand, cluster, *_ = command.split()
            answer = "yes" if subcommand == "repair-record" else cluster
            typed += f" < <(yes {answer})"
        return self._terminal.run(f"cd {shlex.quote(str(self._folder))}\n{typed}")
