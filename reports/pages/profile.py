"""The page of one or more profiles, with its picture."""

import base64
import os
from collections.abc import Sequence
from pathlib import Path

from harness.host.files import write_atomically
from harness.record.profile import CellRun, Profile, verdict_of
from reports.figures.profile_plot import profile_png
from reports.pages.templating import link_to_index, render, write_page
from reports.text import profile_text

PICTURE = "profile.png"
PAGE = "report.html"


def write_profile_page(directory: Path, profiles: Sequence[Profile]) -> None:
    picture = profile_png(profiles)
    write_atomically(directory / PICTURE, picture)

    def link(profile: Profile, path: str) -> str:
        """The relative link to a file of the profile; empty if the file has since been moved or deleted."""
        target = Path(profile.directory, path)
        return os.path.relpath(target, directory) if target.is_file() else ""

    def report_link(profile: Profile, run: CellRun) -> str:
        return link(profile, f"{run.kept}/{PAGE}") if run.kept else ""

    context = {
        "profiles": profiles,
        "verdict": str(verdict_of(profiles)),
        "text": profile_text,
        "figures": [profile_text.figures_by_cell(profile) for profile in profiles],
        "picture": base64.b64encode(picture).decode(),
        "link": link,
        "report_link": report_link,
    }
    write_page(
        directory / PAGE,
        render("profile.html.j2", context, scripts=("report.js",), index_link=link_to_index(directory)),
    )
