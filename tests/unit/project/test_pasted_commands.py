"""No command that we offer has a comment, because zsh, the shell of macOS, passes a pasted comment as arguments."""

import ast
import re

import pytest

from etcd_aws.cli import GROUPS
from etcd_aws.parser import Parser
from tests.support.page_commands import commands
from tests.support.project_files import project_texts

SUBCOMMANDS = [command.name for group in GROUPS.values() for command in group]
MODULES_WITH_FILE_CONTENTS = {"acceptance/app.py"}


def has_comment(line):
    """Whether a word begins with ``#``, outside of quotes."""
    without_quotes = re.sub(r"""("[^"]*"|'[^']*')""", "quoted", line)
    return any(word.startswith("#") for word in without_quotes.split())


def strings_in(source):
    constants = [node.value for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Constant)]
    return [constant for constant in constants if isinstance(constant, str)]


@pytest.mark.parametrize(
    ("page", "is_found"),
    [
        ("```sh\nmake install  # with Node.js\n```", True),
        ("1. Install:\n\n   ```sh\n   # with Node.js\n   make install\n   ```", True),
        ("```console\n$ head peers #on the host\n```", True),
        ("Run `make install # with Node.js`.", True),
        ("```sh\netcd-aws explain docs/tls.md#replace-the-ca\n```", False),
        ("```sh\netcd-aws pause orders --reason 'ticket #7'\n```", False),
        ("```console\n$ cat etcd.env\n# a comment in the output\n```", False),
        ("```ini\n# a comment in a file\n```", False),
    ],
)
def test_a_comment_is_found_only_in_a_command(page, is_found):
    assert any(has_comment(line) for line in commands(page).splitlines()) == is_found


def test_no_command_of_a_page_has_a_comment():
    pages = {name: text for name, text in project_texts().items() if name.endswith(".md")}
    commented = []
    for name, text in pages.items():
        commented += [f"{name}: {line}" for line in commands(text).splitlines() if has_comment(line)]

    assert "README.md" in pages
    assert commented == []


@pytest.mark.parametrize("subcommand", SUBCOMMANDS)
def test_no_example_of_the_help_has_a_comment(subcommand, capsys):
    with pytest.raises(SystemExit, match="0"):
        Parser(GROUPS).parse([subcommand, "--help"])
    _, _, examples = capsys.readouterr().out.partition("\nexamples:\n")

    assert examples
    assert [line for line in examples.splitlines() if has_comment(line)] == []


def test_no_message_of_a_program_has_a_comment():
    """A printed step can be put together from several strings, so this checks all strings."""
    commented = []
    for name, text in project_texts().items():
        is_program = name.endswith(".py") and not name.startswith("tests/")
        if is_program and name not in MODULES_WITH_FILE_CONTENTS:
            commented += [f"{name}: {string}" for string in strings_in(text) if " # " in string]

    assert commented == []
