"""The manual: generated pages are not stale, links lead somewhere, and the commands shown exist."""

import ast
import json
import re
from pathlib import Path

import click
import pytest

from harness.commands import matrix
from harness.commands.cli import COMMANDS, torture
from harness.devtools.markdown import markdown_table
from tools import site
from tools.documents.pages import DOCS, PAGES
from tools.documents.tables import fill

FINDINGS = sorted(DOCS.parent.glob("benchmarks/hunt/**/*.md"))
EVERY_PAGE = [*sorted(DOCS.parent.glob("*.md")), *sorted(DOCS.rglob("*.md")), *FINDINGS]
EVERY_PAGE.remove(DOCS / "sample/summary.md")
NAMES = [str(page.relative_to(DOCS.parent)) for page in EVERY_PAGE]
LINK = re.compile(r"\]\(([^)#:\s]*)(?:#([^)\s]+))?\)")
COMMAND = re.compile(r"^(?:\$ )?(?:\.venv/bin/)?torture ([a-z]+)\b(.*)$", re.MULTILINE)


@pytest.mark.parametrize("name", PAGES)
def test_a_generated_page_is_not_stale(name: str) -> None:
    now = (DOCS / name).read_text(encoding="utf-8")
    assert PAGES[name](now) == now, "run: make docs"


@pytest.mark.parametrize("page", EVERY_PAGE, ids=NAMES)
def test_links_resolve(page: Path) -> None:
    for target, heading in LINK.findall(page.read_text(encoding="utf-8")):
        there = page.parent / target if target else page
        assert there.exists(), target
        copied = any(there.resolve().is_relative_to(DOCS.parent / source) for source in site.SOURCES)
        assert copied, f"{target} is not part of the site"
        if heading:
            titles = re.findall(r"^#+ (.*)$", there.read_text(encoding="utf-8"), re.MULTILINE)
            anchors = {re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-") for title in titles}
            assert heading in anchors, f"{target}#{heading}"


def test_every_page_is_reachable_from_the_readme() -> None:
    found, new = set[Path](), {DOCS.parent / "README.md"}
    while new:
        found |= new
        links = {page.parent / target for page in new for target, _ in LINK.findall(page.read_text(encoding="utf-8"))}
        new = {link.resolve() for link in links if link.suffix == ".md"} - found
    assert set(EVERY_PAGE) - found == set()


def test_every_page_of_the_manual_is_in_the_navigation() -> None:
    navigation = json.dumps(site.navigation((DOCS / "README.md").read_text(encoding="utf-8")))
    missing = [name for name in NAMES if name.startswith("docs/") and f'"{name}"' not in navigation]
    assert missing == [], "add a row to docs/README.md"


def test_navigation_nests_the_pages_under_the_headings_of_the_index() -> None:
    index = "## A\n| [One](one.md) | see [two](two.md) |\n## B\n### C\n* [Log](../CHANGELOG.md)\n"
    assert site.navigation(index)[2:] == [{"A": [{"One": "docs/one.md"}]}, {"B": [{"C": [{"Log": "CHANGELOG.md"}]}]}]


@pytest.mark.parametrize("page", EVERY_PAGE, ids=NAMES)
def test_commands_and_options_exist(page: Path) -> None:
    for name, rest in COMMAND.findall(page.read_text(encoding="utf-8")):
        assert name in COMMANDS, name
        command = torture.get_command(click.Context(torture), name)
        assert command is not None
        known = {option for parameter in command.params for option in (*parameter.opts, *parameter.secondary_opts)} | {
            "--help"
        }
        ours = re.sub(r"\"[^\"]*\"|'[^']*'", "", rest.partition("#")[0])  # what is quoted may be for a tested program
        assert set(re.findall(r"(?<=\s)--[a-z-]+", ours)) <= known, rest


@pytest.mark.parametrize("page", EVERY_PAGE, ids=NAMES)
def test_files_named_in_pages_exist(page: Path) -> None:
    """But for those that a reader makes."""
    text = page.read_text(encoding="utf-8")
    made = re.findall(r"<!-- file: (\S+) -->", text)
    if page.name == "rules.md":
        text = re.sub(r"`harness/[a-z]+`", "", text)  # these are rule ids
    for name in re.findall(r"`((?:harness|nemesis|paxos_impl|reports|tests)/[\w./-]*)`", text):
        assert name in made or (DOCS.parent / name).exists(), name


def test_pages_named_in_the_source_exist() -> None:
    packages = [DOCS.parent / name for name in ("harness", "nemesis", "paxos_impl", "reports")]
    sources = [path for package in packages for path in package.rglob("*") if path.suffix in (".py", ".j2")]
    named = {
        name for path in sources for name in re.findall(r"docs/[\w./-]+\.(?:md|json|html)\b", path.read_text("utf-8"))
    }
    written_on_request = {"docs/reference/kill-matrix.md", str(matrix.CONFIRMED), str(matrix.POWER)}
    assert {name for name in named - written_on_request if not (DOCS.parent / name).exists()} == set()


def test_architecture_page_lists_every_package() -> None:
    text = (DOCS / "internals/architecture.md").read_text(encoding="utf-8")
    folders = {path.parent.name for path in (DOCS.parent / "harness").glob("*/__init__.py")}
    assert {name for name in folders if f" {name}/ " not in text} == set()


def test_architecture_page_names_code_where_it_is_defined() -> None:
    text = (DOCS / "internals/architecture.md").read_text(encoding="utf-8")
    places = re.findall(r"`([\w.]+)` in `([\w/]+\.py)`", text)
    assert places
    for name, path in places:
        scope = ast.parse((DOCS.parent / path).read_text(encoding="utf-8")).body
        for part in name.split("."):
            defined = {node.name: node.body for node in scope if isinstance(node, ast.ClassDef | ast.FunctionDef)}
            assert part in defined, f"{name} is not in {path}"
            scope = defined[part]


def test_fill_regenerates_a_table_in_place() -> None:
    text = "before\n<!-- table: targets -->\nold\n<!-- end of table -->\nbehind\n"
    made = fill(text)
    assert "| `leader` |" in made and "old" not in made and made.startswith("before\n") and made.endswith("behind\n")
    assert fill(made) == made
    with pytest.raises(KeyError):
        fill(text.replace("targets", "nothing"))


def test_markdown_table_escapes_pipes_and_right_aligns_numbers() -> None:
    assert markdown_table(("a", "n"), [("x | ``y``\nz", 1)]) == "| a | n |\n| --- | ---: |\n| x \\| `y` z | 1 |\n"
