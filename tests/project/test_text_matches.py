"""Code decides by typed fields, never by the project's own sentences: a better wording must not change behaviour.

Finds comparisons and searches for a phrase, written in place or as a constant, and for any word in a sentence. A phrase that
travels through a variable escapes it.
"""

import ast
import re
from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest

PACKAGE = Path(__file__).parents[2] / "failover"
PHRASE = re.compile(r"\w\w:? \(?[A-Za-z0-9]{2}| [a-z]{2,} |--[a-z]+ ")
SENTENCE = re.compile(r"(\b(sentence|summary|why|title|note|detail)('\])?|^str\((error|stop)\))$")
SEARCHES = {"startswith", "endswith", "partition", "rpartition", "split", "rsplit", "find", "index"}
PATTERNS = {"search", "match", "fullmatch", "findall", "finditer"}

STATE_WORDS = {"stands by", "suspects itself", "never seen", "cloudflare API", "alias of "}
"""Fixed values of fields, which only look like phrases."""
FOREIGN_TEXT = (
    *("kube/apply/", "kube/connection/", "databases/", "dnszones/azure/client.py", "dnszones/route53/"),
    *("lab/kubeapi/", "lab/providers/", "policy/manifests/render_errors.py", "policy/yaml_mistakes.py"),
    *("probes/classify.py", "rendering/", "web/clocks.py"),
)
"""Adapters whose job is to read what Kubernetes, vendors and libraries say."""
ALLOWED = {
    # Single phrases of Kubernetes and etcd.
    "cli/install/pod_progress.py": ("BOOTSTRAPPED", "unbound immediate"),
    "cli/install/pods.py": ("exceeded quota",),
    "controller/runs/dry_runs.py": ("exceeded quota",),
    "kube/joining/owner.py": ("ESCALATION",),
    "kube/permissions/permission_checks.py": ("NO_DRY_RUN",),
    "kube/workloads/pod_admission.py": ("_ADDED_CAPABILITIES", "_BASELINE_REASON"),
    "kube/workloads/pods.py": ("QUOTA",),
    "planner/objects/holds.py": ("WEBHOOK_CALL_FAILED",),
    # The readers of what older releases send.
    "cli/older_controllers.py": ("cannot receive replicas: ", "can be no target: "),
    "controller/diagnostics/live_check.py": ("_RELEASED_HIDDEN_REASONS",),
    "status/older_statuses.py": ("this controller was left behind", "failover dns release"),
    "web/reports.py": ("_STATUS_OF_OLDER_VANTAGE",),
    # A stored mark in a note, where 0.5.0 could not read a new field.
    "execution/runs/outcome.py": ("ENDS_UNSERVED",),
    # These only choose how a sentence reads.
    "cli/advice.py": ("WITH_FOLDER_ARGUMENT",),
    "cli/membership/application_probe.py": ("HTTP ",),
    "execution/guards/rules.py": ("_OVERRIDE",),
    "health/checks/passes.py": ("BY_HTTPS",),
    "planner/placement/result.py": ("('keeps', 'takes', 'gives')",),
    "status/failback_readiness.py": ("f\"failover ack {one['name']}\"",),
    "status/headline.py": (" is ",),
    "store/etcd/client.py": ("no leader", "HANGS_UP"),
    # The lab plays a person who reads the output.
    "lab/director.py": ("older-vantage:", "unmeasured:"),
    "lab/simulation/databases/people.py": ("f'{name}: stop it by hand'",),
    "lab/simulation/oracles/objects.py": ("ORDER_MAY_BE_STORED",),
    "lab/simulation/oracles/pages.py": ("f'Provider {provider} ('",),
    "lab/simulation/oracles/true_pages.py": ("CLEARING_NOTE", "again and again"),
    "lab/simulation/player.py": (" is ",),
}


def text_of(node: ast.AST, constants: Mapping[str, str]) -> str:
    match node:
        case ast.Constant(value=str(text)):
            return text
        case ast.Name(id=name) | ast.Attribute(attr=name, value=ast.Name()) if name.isupper():
            is_enum = isinstance(node, ast.Attribute) and ast.unparse(node)[0].isupper()
            return "" if is_enum else constants.get(name, "")
        case (
            ast.JoinedStr(values=parts)
            | ast.Tuple(elts=parts)
            | ast.Call(func=ast.Attribute(attr="compile"), args=parts)
        ):
            return "|".join(text for one in parts if (text := text_of(one, constants)) not in STATE_WORDS)
    return ""


def constants_of(tree: ast.Module) -> dict[str, str]:
    return {
        ast.unparse(one.targets[0]): text_of(one.value, {})
        for one in tree.body
        if isinstance(one, ast.Assign)
    }


def searches(tree: ast.Module) -> Iterator[tuple[ast.expr, ast.expr]]:
    """What is looked for, and where."""
    for node in ast.walk(tree):
        match node:
            case ast.Compare(left=left, comparators=[right]):
                yield from ((left, right), (right, left))
            case ast.Call(func=ast.Attribute(attr=name, value=owner), args=[first, *_]):
                if name in SEARCHES:
                    yield first, owner
                elif name in PATTERNS:
                    yield (first if ast.unparse(owner) == "re" else owner), node.args[-1]


def matches(tree: ast.Module, modules: Mapping[str, ast.Module]) -> Iterator[str]:
    constants = constants_of(tree)
    for one in tree.body:
        if (
            isinstance(one, ast.ImportFrom)
            and one.module in modules
            and any(item.name.isupper() for item in one.names)
        ):
            theirs = constants_of(modules[one.module])
            constants |= {item.name: theirs.get(item.name, "") for item in one.names}
    for wanted, within in searches(tree):
        text = text_of(wanted, constants)
        if text in STATE_WORDS or not re.search("[A-Za-z]{2}", text):
            continue
        if PHRASE.search(text) or SENTENCE.search(ast.unparse(within)):
            yield wanted.value if isinstance(wanted, ast.Constant) else ast.unparse(wanted)


def test_no_code_decides_by_a_sentence() -> None:
    trees = {
        str(one.relative_to(PACKAGE)): ast.parse(one.read_text()) for one in sorted(PACKAGE.rglob("*.py"))
    }
    modules = {f"failover.{path[:-3].replace('/', '.')}": tree for path, tree in trees.items()}
    found = [
        f"{path}: {one!r}"
        for path, tree in trees.items()
        if not path.startswith(FOREIGN_TEXT)
        for one in matches(tree, modules)
        if one not in ALLOWED.get(path, ())
    ]
    assert not found, "decide by a typed field instead:\n" + "\n".join(found)


@pytest.mark.parametrize(
    ("code", "count"),
    [
        ('"401 Unauthorized" in text', 1),
        ('"successes" in one["sentence"]', 1),
        ('rights.endswith(f" in namespace {name}")', 1),
        ('GONE = "it has gone"\nerror in ("", GONE)', 1),
        ('FULL = re.compile("no room")\nFULL.search(text)', 1),
        ('refusal.code == "stale-plan"', 0),
    ],
)
def test_the_search_finds_each_form(code: str, count: int) -> None:
    assert len(list(matches(ast.parse(code), {}))) == count
