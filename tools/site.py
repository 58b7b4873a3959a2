"""Builds the manual as a site in build/site/html, with Zensical. ``make site`` runs this.

The pages link to files outside docs/, such as the changelog, so those are copied with them and keep their paths.
The navigation is read from the index, docs/README.md. A broken link or anchor fails the build.
"""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import yaml

ROOT = Path(__file__).parents[1]
BUILD = ROOT / "build" / "site"
SOURCES = ("README.md", "CHANGELOG.md", "CONTRIBUTING.md", "docs", "benchmarks/hunt")
SETTINGS = "site.yml"
_HEADING = re.compile(r"(?P<level>###?) (?P<title>.+)")
_PAGE = re.compile(r"[|*] \[(?P<title>[^]]+)\]\((?P<path>[^)#]+\.md)\)")

Navigation = list[dict[str, "str | Navigation"]]


def navigation(index: str) -> Navigation:
    """A section for each heading of the index, with the pages that begin its table rows or list items."""
    top: Navigation = [{"Overview": "README.md"}, {"All pages": "docs/README.md"}]
    section = top
    current = top
    for line in index.splitlines():
        if heading := _HEADING.fullmatch(line):
            current = []
            if heading["level"] == "##":
                section = current
                top.append({heading["title"]: current})
            else:
                section.append({heading["title"]: current})
        elif page := _PAGE.match(line):
            path = (ROOT / "docs" / page["path"]).resolve().relative_to(ROOT.resolve())
            current.append({page["title"]: str(path)})
    return top


def copy_sources(target: Path) -> None:
    target.mkdir(parents=True)
    for name in SOURCES:
        source = ROOT / name
        if source.is_dir():
            shutil.copytree(source, target / name, ignore=shutil.ignore_patterns("__pycache__", SETTINGS, "summary.md"))
        else:
            shutil.copy(source, target)


def build() -> int:
    """Return Zensical's exit code."""
    if BUILD.exists():
        shutil.rmtree(BUILD)
    copy_sources(BUILD / "source")
    settings = yaml.safe_load((ROOT / "docs" / SETTINGS).read_text("utf-8"))
    settings["nav"] = navigation((ROOT / "docs" / "README.md").read_text("utf-8"))
    (BUILD / "mkdocs.yml").write_text(yaml.safe_dump(settings), "utf-8")
    return subprocess.run([sys.executable, "-m", "zensical", "build", "--strict"], cwd=BUILD, check=False).returncode


if __name__ == "__main__":
    sys.exit(build())
