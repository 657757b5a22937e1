"""Each error of AWS that the shipped code expects has a source. Otherwise only the lab would say that it exists."""

import ast
import re
import tomllib

import botocore.session
import pytest

from acceptance.account_probes import EXPECTED_ERRORS, AccountProbes
from lab.paths import ROOT

SOURCES = tomllib.loads((ROOT / "lab" / "aws_errors.toml").read_text(encoding="utf-8"))
SHIPPED = ("bootstrap_agent", "etcd_aws", "infra", "lambda_src")
HELPER = "lambda_src/etcd_aws_cluster/aws/errors.py"
OF_ETCD = {"lambda_src/etcd_aws_cluster/history/keys.py"}
"""These compare etcd's messages, which tests/contract checks with real etcd."""
_READS_CODE = re.compile(r"\['Code'\]|\.get\('Code'\)|error_code\(\w+\)")
_READS_ERROR = re.compile(rf"{_READS_CODE.pattern}| in str\(error\)")


def expected_errors(source: str) -> set[str]:  # noqa: C901 - one branch for each way
    """Return the codes and messages in ``expect(...)``, in ``client.exceptions``, and in comparisons with an error."""
    tree = ast.parse(source)
    assigned = {
        target.id: node.value
        for node in ast.walk(tree)
        if isinstance(node, ast.Assign)
        for target in node.targets
        if isinstance(target, ast.Name)
    }

    def texts(node):
        """The texts that an expression can stand for, without keys of subscripts and values of dictionaries."""
        if isinstance(node, ast.Constant):
            return {node.value} if isinstance(node.value, str) else set()
        if isinstance(node, ast.Name):
            return texts(assigned[node.id]) if node.id in assigned else set()
        if isinstance(node, ast.Subscript | ast.JoinedStr):
            return set()
        parts = node.keys if isinstance(node, ast.Dict) else ast.iter_child_nodes(node)
        return {text for part in parts for text in texts(part)}

    found = set()
    for node in ast.walk(tree):
        if isinstance(node, ast.Attribute) and ast.unparse(node.value).endswith(".exceptions"):
            found |= set() if re.match(r"(requests|urllib3|botocore)\.", ast.unparse(node)) else {node.attr}
        elif isinstance(node, ast.Call) and ast.unparse(node.func) == "expect":
            found |= {text for each in node.args for text in texts(each)}
        elif isinstance(node, ast.Compare | ast.GeneratorExp) and _READS_ERROR.search(ast.unparse(node)):
            found |= texts(node)
        elif isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.args:
            if _READS_CODE.fullmatch(ast.unparse(node.args[0])):  # a table by code
                found |= texts(node.func.value)
            elif _READS_CODE.search(ast.unparse(node.func.value)):
                found |= texts(node.args[0])
    return found - {"ClientError", "Error", "Code"}


def test_each_expected_error_has_a_source_and_each_source_is_needed():
    files = (path for folder in SHIPPED for path in (ROOT / folder).rglob("*.py"))
    texts = {str(path.relative_to(ROOT)): path.read_text(encoding="utf-8") for path in files}
    expected = {
        (name, error)
        for name, text in texts.items()
        if name not in OF_ETCD and re.search(r'expect\(|\.exceptions\.|"Code"|error_code|str\(error\)', text)
        for error in expected_errors(text)
    }
    listed = {(name, error) for name, errors in SOURCES.items() for error in errors}
    assert expected == listed, "change lab/aws_errors.toml"


@pytest.mark.parametrize(
    ("error", "source"), [(error, source) for errors in SOURCES.values() for error, source in errors.items()]
)
def test_each_source_says_so(error, source):
    kind, _, where = source.partition(" ")
    if kind == "api":
        service, operation = where.split(":")
        model = botocore.session.get_session().get_service_model(service).operation_model(operation)
        assert error in " ".join([model.documentation, *(each.error_code for each in model.error_shapes)])
    elif kind == "first":
        asked = [words for _, call, _, words in EXPECTED_ERRORS if call == where]
        assert any(error.startswith(words) for words in asked) or where in vars(AccountProbes)
    else:
        assert re.fullmatch(r"page https://docs\.aws\.amazon\.com/\S+|recording [\w-]+/[\w-]+ \S+", source)


@pytest.mark.parametrize(
    "source",
    [
        'with expect("New"): ...',
        'CODE = ("New",)\nwith expect(*CODE): ...',
        "try: ...\nexcept client.exceptions.New: ...",
        'error_code(error) != "New"',
        'CODES = frozenset({"New"})\nanswer["Code"] in CODES',
        'error_code(error).startswith("New")',
        'advice = {"New": "Do this"}\nadvice.get(error_code(error), "Do that")',
        '"New" in str(error)',
        'any(word in str(error) for word in ("New",))',
    ],
)
def test_each_way_to_expect_an_error_is_found(source):
    assert expected_errors(source) == {"New"}


def files_that_match(pattern, *folders):
    files = (path for folder in folders for path in (ROOT / folder).rglob("*.py"))
    return {str(path.relative_to(ROOT)) for path in files if re.search(pattern, path.read_text(encoding="utf-8"))}


def test_only_the_helper_reads_an_errors_fields_which_aws_can_omit():
    assert files_that_match(r"response(\[|\.get\().Error\b", "etcd_aws", "infra", "lambda_src") == {HELPER}


def test_no_function_has_its_own_incomplete_list_of_botocores_errors():
    assert files_that_match("BotoCoreError", "lambda_src") == {HELPER}, "catch CALL_ERRORS"
