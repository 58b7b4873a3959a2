"""The warnings of a run or a campaign, for the terminal."""

from harness.record.log_warnings import LogWarning, LogWarnings
from harness.text.plurals import count
from reports.wording import printed

SHOWN = 4


def terminal_lines(warnings: LogWarnings) -> list[str]:
    """The most notable warnings below a heading; empty if there are none, or only some about the network."""
    listed = warnings.notable[:SHOWN]
    if not listed:
        return []
    lines = ["warnings, logged under faults (they do not change the verdict):"]
    lines += [f"  {frequency(warning)}  {printed(warning.message, 220)}" for warning in listed]
    if more := len(warnings.under_faults) - len(listed):
        lines.append(f"  and {more:,} more in the report")
    return lines


def logged_errors(warnings: LogWarnings) -> str:
    """The most notable one, and how many there are."""
    errors = warnings.notable
    if not errors:
        return ""
    number = f"{len(errors):,} kinds of error, such as" if errors[1:] else f"{errors[0].count:,} ×"
    return f"{number} {errors[0].message}"


def frequency(warning: LogWarning) -> str:
    runs = f" in {count(warning.runs, 'run')}" if warning.runs > 1 else ""
    return f"{warning.count:,} ×{runs}"
