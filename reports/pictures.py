"""The list of a run's plots, and the code that writes them to the run directory."""

from collections.abc import Callable
from pathlib import Path

from reports.model import RunModel
from reports.plots import availability_png, latency_png, timeline_png
from reports.spacetime_plot import spacetime_png

PICTURES: dict[str, Callable[[RunModel], bytes | None]] = {
    "timeline.png": timeline_png,
    "latency.png": latency_png,
    "availability.png": availability_png,
    "spacetime.png": spacetime_png,
}
"""File name -> the function that draws it. The function returns None if the run has no such picture."""


def draw_all(model: RunModel) -> tuple[list[Path], list[str]]:
    """Write the run's pictures and remove stale ones. Returns the paths, and a warning for each that could not be drawn."""
    written, warnings = [], []
    for name, draw in PICTURES.items():
        path = model.directory / name
        try:
            picture = draw(model)
            if picture is None:
                path.unlink(missing_ok=True)
                continue
            path.write_bytes(picture)
        except Exception as error:
            warnings.append(
                f"{name} could not be drawn ({type(error).__name__}: {error}); the verdict does not depend on it"
            )
        else:
            written.append(path)
    return written, warnings
