"""Writes a bundle, tries it, and only then gives it its name."""

import tempfile
from collections.abc import Sequence
from pathlib import Path

from msgspec.structs import replace

from harness.errors import UserError, writing_to
from harness.failures.bundles.trial import CannotTry, Failure
from harness.failures.bundles.writing import Bundle, BundleWriter
from harness.host.ownership import move_to_marked
from harness.runs.bundle_file import has_manifest

ROUNDS_MAX = 5
"""A trial stops at the first file that is missing, so finding several takes several."""
STARTS = "It starts in an empty directory, without your project and your variables."
NEEDS_SECRETS = "It starts in an empty directory, but only with the variables and files that are not included."


def publish(run: Path, added: Sequence[Path], out: Path, with_images: bool, with_trial: bool, shrunk: Path) -> Bundle:
    """``shrunk``: the run's shrunk plan, if that exists. Raises UserError, and leaves no file, if the bundle does not start."""
    with writing_to(out, "--out"):
        scratch = tempfile.TemporaryDirectory(dir=out.parent, prefix=".bundle-")
    with scratch:
        draft = Path(scratch.name, out.name)
        bundle = _write_and_try(run, shrunk, list(added), draft, with_images, with_trial)
        with writing_to(out, "--out"):
            move_to_marked(draft, out, has_manifest, "--out")
    return replace(bundle, file=str(out))


def _write_and_try(
    run: Path, shrunk: Path, added: list[Path], draft: Path, with_images: bool, with_trial: bool
) -> Bundle:
    for rounds_left in reversed(range(ROUNDS_MAX)):
        writer = BundleWriter(run, added, shrunk)
        bundle = writer.write(draft, with_images)
        result = _try(writer, draft, with_images) if with_trial else ""
        if isinstance(result, str):
            return replace(bundle, trial=result)
        new = [file for file in result.missing if not writer.has_considered(file)]
        if not new or not rounds_left:
            break
        added += new
    assert isinstance(result, Failure)
    raise UserError(writer.mask.text(_explain(result, bundle)))


def _try(writer: BundleWriter, draft: Path, with_images: bool) -> str | Failure:
    """A sentence for the user, unless the bundle does not start."""
    trial = writer.trial(with_images)
    if trial is None:
        return ""
    try:
        failure = trial.failure(draft, with_secrets=False)
        if failure is None:
            return STARTS
        if writer.withholds_anything and all(map(writer.has_considered, failure.missing)):
            return trial.failure(draft, with_secrets=True) or NEEDS_SECRETS
    except CannotTry as obstacle:
        return f"It was NOT tried: {obstacle}."
    return failure


def _explain(failure: Failure, bundle: Bundle) -> str:
    lines = [f"no bundle was written, because it does not start in an empty directory: {failure.reason}"]
    lines += [f"it lacks {name}, because {reason}" for name, reason in bundle.left_out.items()]
    lines.append(
        "Include missing files with --add PATH. The system file must find them from `__file__`, not by an absolute "
        "path or through PATH. --no-trial writes the bundle anyway."
    )
    return "\n".join(lines)
