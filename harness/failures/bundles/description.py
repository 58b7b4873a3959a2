"""The README.md of a bundle: a short text to paste into a bug report."""

import shlex
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from harness.record.explanation import Explanation
from harness.record.results import Results
from harness.runs.bundle_file import Manifest
from harness.systems.loading.from_plan import named_system, system_title
from harness.systems.system import System
from harness.systems.validation.ineffective_settings import version_output
from nemesis.faults.verify import VERIFY
from nemesis.plan import Plan, members
from nemesis.wording import planned_faults
from nemesis.wording.clockless_steps import describe_step
from reports.text.explanation import explanation_text

FAULTS_SHOWN = 12


def describe(
    name: str,
    plan: Plan,
    results: Results,
    facts: Mapping[str, Any],
    manifest: Manifest,
    explanation: Explanation | None = None,
) -> str:
    """``name``: the bundle's file name. ``plan``: its smallest plan. ``facts``: the run's env.json."""
    file = shlex.quote(name)
    outcome = [explanation_text(explanation)] if explanation else []
    if explanation is None or not explanation.exact:
        outcome.insert(0, results.sentence)
    sections = {
        "What happened": [f"{system_title(plan)}, in a cluster of {len(members(plan.cluster))}", *outcome],
        "Faults": list(_faults(plan)),
        "Steps": [f"{number}. {describe_step(step)}" for number, step in enumerate(plan.steps, start=1)],
        "To reproduce it, and to test a fix": [
            "# These commands run the code in the bundle with your rights. It is a ZIP file: read it first.",
            f"torture replay {file}",
            f"torture retest {file}",
        ],
        "Not included": list(_needs(plan, manifest)),
        "Files that have changed since the run": manifest.changed,
        "Versions": list(_versions(facts)),
    }
    lines = [f"# Fault-injection test: {results.verdict}"]
    for heading, texts in sections.items():
        if texts:
            # In an indented block, no text from the system under test can become markup.
            lines += ["", f"## {heading}", "", *(f"    {line}" for text in texts for line in text.splitlines())]
    return "\n".join(lines) + "\n"


def installed_version(system: System) -> str:
    """The first line that the system's ``version_command`` prints today, or ""."""
    return version_output(system).partition("\n")[0]


def _faults(plan: Plan) -> Iterator[str]:
    faults = [(index, fault) for index, fault in enumerate(plan.faults) if fault.kind != VERIFY]
    yield from (planned_faults.describe(fault, index) for index, fault in faults[:FAULTS_SHOWN])
    if len(faults) > FAULTS_SHOWN:
        yield f"and {len(faults) - FAULTS_SHOWN} more; `torture shrink` finds the ones that matter"
    if plan.final_power_cut:
        yield "a power cut of all nodes at the end"


def _needs(plan: Plan, manifest: Manifest) -> Iterator[str]:
    if manifest.stand_ins:
        yield f"the secrets {', '.join(manifest.stand_ins)}; stand-ins replace them unless your shell has them"
    if secrets := [name for name in manifest.variables if name not in (*manifest.stand_ins, *manifest.settings)]:
        yield f"the values of the variables {', '.join(secrets)}; set them in your shell"
    for name, value in manifest.settings.items():
        yield f"a variable of the shell; set it with: export {name}={shlex.quote(value)}"
    for source in manifest.mounts:
        yield f"{source}, because it is mounted by its absolute path"
    for name, reason in manifest.left_out.items():
        yield f"{name}, because {reason}"
    images = named_system(plan).images
    for name, digest in images.items():
        if name not in manifest.images:
            yield f"the image {name} ({digest})"


def _versions(facts: Mapping[str, Any]) -> Iterator[str]:
    yield f"paxos-torture {facts.get('version', '')} {facts.get('commit') or ''}"
    for key in ("installed", "backend", "python", "system", "machine"):
        if facts.get(key):
            yield f"{key}: {facts[key]}"
    for program, digest in facts.get("programs", {}).items():
        yield f"{Path(program).name}: hash {digest}"
