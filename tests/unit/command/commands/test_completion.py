"""``etcd-aws completion``, with a real shell."""

import subprocess

from etcd_aws.__main__ import main


def test_bash_completes_commands_and_options(capsys):
    assert main(["completion", "bash"]) == 0
    ask = 'COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); '
    ask += '$(complete -p etcd-aws | grep -o "_shtab[a-z_]*"); echo "${COMPREPLY[@]}"'
    script = f"{capsys.readouterr().out}\n{ask}"
    for words, expected in ((["sta"], {"status", "start"}), (["restore", "--fr"], {"--from"})):
        assert (
            set(subprocess.check_output(["bash", "-c", script, "-", "etcd-aws", *words], text=True).split()) == expected
        )
