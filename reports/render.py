"""Writes all reports into a run directory: pictures, JUnit XML, a summary, annotations and the HTML page."""

from collections.abc import Callable, Iterable
from pathlib import Path

from reports import junit, page, pictures, summary
from reports.model import RunModel, load
from reports.whole_files import write_whole


class Rendered(list[Path]):
    """The files written, and what could not be made (``warnings``). A warning never changes a verdict."""

    def __init__(self, paths: Iterable[Path], warnings: Iterable[str]) -> None:
        super().__init__(paths)
        self.warnings = list(warnings)


def render_run(directory: Path, baseline: Path | None = None, *, with_pictures: bool = True) -> Rendered:
    """Write every report of the run into its directory; the page compares it with ``baseline``, another run, if given.

    A report that cannot be built or written becomes a warning, in the result and on the page. Raises only NotADirectoryError,
    if the directory does not exist.
    """
    model = load(directory)
    compared = None if baseline is None else load(baseline)
    drawn, warnings = pictures.draw_all(model) if with_pictures else ([], [])
    written = list(drawn)
    texts: list[tuple[str, Callable[[RunModel], str]]] = [
        ("junit.xml", junit.junit_xml),
        ("summary.md", summary.markdown),
        ("annotations.txt", summary.github_annotations),
        ("report.html", lambda model: page.report_html(model, drawn, warnings, compared)),
    ]
    for name, make in texts:
        path = directory / name
        try:
            (page.write_page if path.suffix == ".html" else write_whole)(path, make(model))
        except Exception as error:
            warnings.append(f"{name} could not be written ({type(error).__name__}: {error})")
        else:
            written.append(path)
    return Rendered(written, [*model.warnings, *warnings])
