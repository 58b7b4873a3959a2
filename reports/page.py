"""report.html: one offline file for developers, engineers and students.

Rules
-----
* Nothing is fetched: the content-security policy allows only this page's own script and style, by their hashes.
* If a server forbids inline content (Jenkins does), the style and the pictures are loaded from files next to the page.
* Untrusted text is escaped by the templates, after ``wording.shown`` has made it one harmless line.
* Without JavaScript, static pictures replace the interactive timeline.
* A section that cannot be built becomes a warning on the page. The verdict stays what ``results.json`` says.
"""

import base64
import hashlib
import json
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import cache, partial
from pathlib import Path
from typing import Any, TypeVar
from urllib.parse import quote

from jinja2 import Environment, FileSystemLoader, StrictUndefined
from markupsafe import Markup, escape

from harness.files import cache_directory, write_atomically
from harness.record.results import SHRINK_FACTS, SHRUNK_RUN, FaultResult, Results, Violation, leading_violation
from nemesis.faults.verify import VERIFY
from reports import line_coverage, sites, wording
from reports.agreement import leaders, log_grids, slots
from reports.baseline import compare_runs
from reports.log_view import LogView, log_view
from reports.model import OUTCOME_MEANING, OUTCOME_WORDS, OUTCOMES, RunModel, fault_name, load
from reports.nodes import moments
from reports.operations import OperationDiagram, operation_diagram
from reports.palette import VERDICT_SIGNS, VERDICT_WORDS
from reports.spacetime import Diagram, diagram, run_time
from reports.statistics import censored_quantile
from reports.tables import PAGE_STYLE, coverage, environment_rows, fault_rows, file_rows
from reports.template_cache import TemplateCache
from reports.timeline import sample, timeline_data
from reports.wire import wire_diagram

HERE = Path(__file__).parent
MAX_RULES = 10
MAX_OTHERS = 8
MAX_DIAGRAMS = 3
Part = TypeVar("Part")


@dataclass(frozen=True)
class Finding:
    check: str
    violation: Violation
    when: str
    during: tuple[str, ...]
    diagram: Diagram | None
    operations: OperationDiagram | None
    before: str = ""
    """The last fault that ended before the violation, if none was active."""
    others: tuple[Violation, ...] = ()
    """More violations of the same rule, shown by their sentences only."""
    others_left_out: int = 0
    same_slot: str = ""
    """The rule of an earlier finding whose diagram shows the same slot. The diagram is then not repeated."""
    logs: LogView | None = None


def report_html(
    model: RunModel, pictures: Sequence[Path], warnings: Sequence[str], baseline: RunModel | None = None
) -> str:
    """The whole page. ``pictures``: PNGs to embed; ``warnings``: errors from drawing them;
    ``baseline``: a run to compare."""
    all_warnings = [*model.warnings, *warnings]

    def part(name: str, make: Callable[[], Part]) -> Part | None:
        try:
            return make()
        except Exception as error:
            cause = f"{type(error).__name__}: {wording.shown(str(error), 200)}"
            all_warnings.append(f"The part “{name}” could not be built ({cause}).")
            return None

    chosen = part("timeline", lambda: sample(model))
    data = part("timeline", lambda: None if chosen is None else timeline_data(model, chosen))
    findings, more = _findings(model, part)
    shrunk = part("shrunk plan", lambda: _shrunk_run(model))
    shrunk_findings = _findings(shrunk, part, rules=1)[0] if shrunk else []
    context = {
        "model": model,
        "results": model.results,
        "verdict": str(model.verdict or "NONE"),
        "findings": findings,
        "shrunk": shrunk,
        "shrunk_findings": shrunk_findings,
        "findings_left_out": more,
        "headline": part("key figures", lambda: headline(model)) or [],
        "sample": chosen,
        "timeline": bool(data) and not model.operations.empty,
        "outcome_counts": Counter(model.operations["outcome"]),
        "pictures": [(path.stem, _data_uri(path)) for path in pictures if path.name != "spacetime.png"],
        "faults": part("faults", lambda: fault_rows(model)) or [],
        "black_box": model.is_black_box,
        "logged": part("agreement", lambda: log_grids(model)) or [],
        "digests": [row.evidence for row in model.notes("digests")][-1:],
        "moments": part("nodes", lambda: moments(model)) or (),
        "slots": part("agreement", lambda: slots(model)),
        "leaders": part("leaders", lambda: leaders(model)),
        "coverage": part("coverage", lambda: coverage(model)),
        "reached": part("the search's sites", lambda: sites.reached(model.directory)),
        "line_coverage": part("line coverage", lambda: line_coverage.section(model.directory)),
        "comparison": part("baseline", lambda: None if baseline is None else compare_runs(model, baseline)),
        "environment": environment_rows(model),
        "files": file_rows(model),
        "reproduce": reproduce(model),
        "warnings": all_warnings,
    }
    return render("report.html.j2", context, scripts=("uPlot.iife.min.js", "report.js"), data=data)


def render(template: str, context: dict[str, Any], *, scripts: Sequence[str], data: Any = None) -> str:
    """Render a template with its style, scripts and data inlined,
    and a content-security policy that allows nothing else."""
    style = stylesheet()
    script = "\n".join(asset(name) for name in scripts)
    policy = (
        f"default-src 'none'; img-src data: 'self'; object-src data:; style-src 'self' '{_digest(style)}'; "
        f"script-src '{_digest(script)}'; base-uri 'none'; form-action 'none'"
    )
    licence = asset("uPlot.LICENSE") if "uPlot.iife.min.js" in scripts else ""
    inlined = {"style": style, "script": script, "data": None if data is None else json_for_page(data)}
    return _environment().get_template(template).render(context | inlined, policy=policy, licence=licence)


def json_for_page(data: Any) -> str:
    """JSON that cannot end the HTML element around it."""
    text = json.dumps(data, separators=(",", ":"), ensure_ascii=True)
    return text.replace("<", "\\u003c").replace(">", "\\u003e").replace("&", "\\u0026")


def write_page(path: Path, html: str) -> None:
    """Write the page and its style sheet. If the disk is full, raises OSError and leaves the old page."""
    write_atomically(path.with_name(PAGE_STYLE), stylesheet().encode())
    write_atomically(path, html.encode())


def stylesheet() -> str:
    return "\n".join(asset(name) for name in ("uPlot.min.css", "report.css"))


@cache
def asset(name: str) -> str:
    return (HERE / "assets" / name).read_text(encoding="utf-8")


@cache
def _environment() -> Environment:
    made = Environment(
        loader=FileSystemLoader(HERE / "templates"),
        bytecode_cache=TemplateCache(cache_directory("templates"), settings=Path(__file__).read_text(encoding="utf-8")),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    made.filters.update(
        shown=wording.shown,
        span=wording.span,
        instant=wording.instant,
        count=wording.count,
        share=wording.share,
        joined=wording.joined,
        href=quote,
        backend=wording.backend_name,
        with_code=with_code,
    )
    made.globals.update(
        verdict_signs=VERDICT_SIGNS,
        verdict_words=VERDICT_WORDS,
        outcome_words=OUTCOME_WORDS,
        outcome_meaning=OUTCOME_MEANING,
        outcomes=OUTCOMES,
    )
    return made


def with_code(text: str) -> Markup:
    """Escape the text, and format what is between backticks as code."""
    parts = text.split("`")
    if len(parts) % 2 == 0:
        return escape(text)
    for index in range(1, len(parts), 2):
        parts[index] = Markup("<code>{}</code>").format(parts[index])
    return Markup().join(parts)


def _digest(text: str) -> str:
    return "sha256-" + base64.b64encode(hashlib.sha256(text.encode()).digest()).decode()


def _data_uri(png: Path) -> str:
    return f"data:image/png;base64,{base64.b64encode(png.read_bytes()).decode()}"


def violations(results: Results) -> Iterable[tuple[str, Violation]]:
    return ((check.name, violation) for check in results.checks for violation in check.violations)


def _shrunk_run(model: RunModel) -> RunModel | None:
    """The recorded run of the shrunk plan; None if this run's plan was not shrunk."""
    directory = model.directory / SHRUNK_RUN
    if not (directory / SHRINK_FACTS).is_file():
        return None
    found = load(directory)
    return found if found.shrink and found.results else None


def _findings(
    model: RunModel, part: Callable[[str, Callable[[], Any]], Any], rules: int = MAX_RULES
) -> tuple[list[Finding], int]:
    """Returns one finding per violated rule, and the number of rules left out.
    The rule that shrinking preserved is first."""
    groups: dict[tuple[str, str], list[Violation]] = {}
    if model.results:
        for check, violation in violations(model.results):
            groups.setdefault((check, violation.rule), []).append(violation)
    made = []
    leading = leading_violation(model.checks)
    wanted = leading.rule if leading else ""
    if model.shrink:
        wanted = model.shrink.rule
    ordered = sorted(groups, key=lambda check_and_rule: check_and_rule[1] != wanted)
    drawn_slots: dict[int, str] = {}
    for index, (check, rule) in enumerate(ordered[:rules]):
        violation, *others = groups[check, rule]
        drawn = index < MAX_DIAGRAMS
        same_slot = "" if violation.slot is None else drawn_slots.get(violation.slot, "")
        draw = wire_diagram if model.is_black_box else diagram
        picture = part("space-time diagram", partial(draw, model, violation)) if drawn and not same_slot else None
        if picture is not None and violation.slot is not None:
            drawn_slots[violation.slot] = violation.rule
        when = run_time(model, violation.time_ns)
        during = tuple(map(fault_name, active_faults(model, when))) if violation.time_ns else ()
        finding = Finding(
            check=check,
            violation=violation,
            when=wording.instant(when) if violation.time_ns else "",
            during=during,
            before=_fault_before(model, when) if violation.time_ns and not during else "",
            diagram=picture,
            operations=part("operations", partial(operation_diagram, model, violation)) if drawn else None,
            others=tuple(others[:MAX_OTHERS]),
            others_left_out=max(0, len(others) - MAX_OTHERS),
            same_slot=same_slot,
            logs=part("log lines", partial(log_view, model, violation)) if drawn else None,
        )
        made.append(finding)
    return made, len(groups) - len(made)


def _fault_before(model: RunModel, time_ns: int) -> str:
    """``kill of r0, over for 158 ms``: the last fault that ended before ``time_ns``, when none is active;
    "" if none did."""
    over = [(fault, end_ns) for fault, _, end_ns in model.fault_spans(0, time_ns) if fault.end_ns is not None]
    if not over:
        return ""
    fault, end_ns = max(over, key=lambda pair: pair[1])
    return f"{fault_name(fault)}, over for {wording.span(time_ns - end_ns)}"


def active_faults(model: RunModel, time_ns: int) -> list[FaultResult]:
    return [fault for fault, _, _ in model.fault_spans(time_ns, time_ns)]


def headline(model: RunModel) -> list[tuple[str, str, str]]:
    """The key figures, as (name, value, explanation)."""
    total = len(model.operations)
    latency = model.succeeded["latency_ns"]
    success_share = len(latency) / total if total else None
    rows = [("operations", wording.count(total), f"{wording.share(success_share)} succeeded")]
    if len(latency):
        p50 = wording.span(float(latency.quantile(0.5)))
        p99 = wording.span(float(latency.quantile(0.99)))
        rows.append(("latency p50", p50, f"p99 {p99}"))
    else:
        rows.append(("latency p50", "—", "no success"))
    for kind, found in model.availability_by_kind.items():
        windows = f"of {wording.span(found.width_ns)} windows; {wording.span(found.outage_ns)} of outage"
        rows.append((f"{kind} available", wording.share(found.share), windows))
    applied = f"{sum(fault.landed for fault in model.faults)} of {len(model.faults)}"
    remark = "took effect, with evidence" if model.faults else "none planned"
    if model.results and model.results.verifications:
        remark = f"took effect; plus {wording.count(len(model.results.verifications), 'verify step')}"
    rows.append(("faults applied", applied, remark))
    recovery = censored_quantile(model.recovery_times, 0.5)
    if recovery is None:
        return [*rows, ("recovery p50", "—", "no fault was healed")]
    return [*rows, ("recovery p50", wording.span(recovery), "first success after a fault ended")]


def _steps(steps: list[Any]) -> str:
    """Count a plan's steps as the header does: a ``verify`` step is not a fault."""
    verifications = sum(isinstance(step, dict) and step.get("kind") == VERIFY for step in steps)
    faults = wording.count(len(steps) - verifications, "fault")
    if verifications:
        return f"{faults} and {wording.count(verifications, 'verify step')}"
    return faults


def reproduce(model: RunModel) -> dict[str, str]:
    """The command that reproduces the run, with the harness version and a summary of the plan."""
    faults = model.plan.get("faults")
    return {
        "command": model.results.reproduce if model.results else f"torture check {model.directory}",
        "version": wording.shown(model.environment.get("version", "not recorded"), 60),
        "commit": wording.shown(model.environment["commit"], 60) if model.environment.get("commit") else "",
        "strategy": wording.shown(model.plan.get("strategy") or "not recorded", 60),
        "faults": _steps(faults) if isinstance(faults, list) else "no plan was recorded",
        "mutant": wording.shown(model.results.mutant, 80) if model.results and model.results.mutant else "",
    }
