"""`torture profile`: the service that clients get while a fault lasts."""

from pathlib import Path
from typing import Any

import click

from harness.commands.help import Command
from harness.commands.options import (
    PATH,
    Duration,
    api_options,
    backend_option,
    given_flags,
    jobs_option,
    json_option,
    mutant_option,
    settings_option,
    store_option,
)
from harness.commands.output import print_warnings
from harness.commands.progress import Terminal
from harness.errors import UserError
lazy from harness.campaigns.profiling.catalogue import selected_cells
lazy from harness.campaigns.profiling.earlier import inherited_options
lazy from harness.campaigns.profiling.session import Request, make_page
lazy from harness.commands.profile_output import print_page
lazy from harness.record.profile import Profile, read_profiles
lazy from harness.systems.loading.find import DEFAULT_SYSTEM
lazy from reports.wording import shown

SHORTEST_HOLD_NS = 1_000_000_000
RUN_OPTIONS = ("settings", "mutant", "workload", "mix", "clients", "rate")
"""The options that mean the same as in `torture run`."""
SECTIONS = {
    "Systems": "--system --set --nodes --backend --mutant --name",
    "Faults": "--faults --on --strengths --hold --seeds --seed",
    "Load": "--workload --mix --clients --rate --timeout",
}
EXAMPLES = {
    "Profile your system.": "torture profile --system my_store.py",
    "Compare cluster sizes.": "torture profile --nodes 3,5 --faults kill,pause,delay",
    "Measure a few cells.": "torture profile --faults delay --on leader --strengths delay=50ms,1s",
    "Compare with an earlier profile.": "torture profile store/profile/EARLIER --system my_store.py",
}


def _sizes(context: click.Context, parameter: click.Parameter, text: str | None) -> tuple[int, ...]:
    if text is None:
        return ()
    words: list[Any] = list(text.split(","))  # click's annotations leave out the strings that it converts
    sizes = (click.IntRange(1, 15).convert(word, parameter, context) for word in words)
    return tuple(dict.fromkeys(sizes))


@click.command(cls=Command, sections=SECTIONS, examples=EXAMPLES)
@click.argument("stored", type=PATH, nargs=-1, metavar="[PROFILE]...")
@click.option(
    "--system",
    "systems",
    metavar="NAME|FILE.py",
    multiple=True,
    help="A system to measure, as in `torture run`. May be repeated.  [default: multi-paxos, unless a PROFILE is given]",
)
@settings_option
@click.option(
    "--nodes",
    "sizes",
    metavar="N,…",
    callback=_sizes,
    help="Number of nodes, or several numbers to compare.  [default: usually 3]",
)
@backend_option("virtual time")
@mutant_option
@click.option("--name", "names", multiple=True, help="What to call each profile, the stored ones first.")
@click.option(
    "--faults",
    metavar="FAULT,…|all",
    help="By default: kill, pause, isolate, deaf, mute, bridge, ring, disk_full, delay, slow_sync, drop, stutter. "
    "Also: io_error, throttle, reorder, clock_drift.",
)
@click.option(
    "--on",
    "places",
    metavar="PLACE,…",
    help="Where to hold them: leader, follower, all, all+kill (on all nodes, and the leader is killed), "
    "or node (a random one).  [default: each but node]",
)
@click.option(
    "--strengths",
    metavar="FAULT=VALUE,…",
    multiple=True,
    help="Such as delay=50ms,1s, drop=10%, or stutter=5% (the time in which the node runs). May be repeated.",
)
@click.option(
    "--hold",
    "hold_ns",
    type=Duration(),
    default="10s",
    help="How long each fault is measured. It then stays on for --timeout and up to half of this time, "
    "so that the measured operations can end.",
)
@click.option("--seeds", type=click.IntRange(1, 1000), default=1, help="Runs of each cell; their median is shown.")
@click.option("--seed", type=click.IntRange(0), default=1, help="The first seed.")
@click.option("--workload", metavar="NAME|FILE.py", help="What the clients do.  [default: a register gets only writes]")
@click.option("--mix", metavar="F=SHARE,…", help="Share of each operation, such as read=0.9,write=0.1.")
@click.option("--clients", type=click.IntRange(1, 10_000), help="Number of clients.  [default: 8]")
@click.option(
    "--rate",
    type=click.FloatRange(1, 1_000_000),
    help="Operations per second.  [default: 40, or less if a healthy system does not serve that]",
)
@click.option("--timeout", "timeout_ns", type=Duration(), help="When a client gives up.  [default: the system's own]")
@jobs_option(None, "one for each core; real time: 1")
@store_option
@json_option
def command(stored: tuple[Path, ...], names: tuple[str, ...], store: Path, as_json: bool, **options: Any) -> int:
    """Hold each fault at several strengths, and measure the share of the load that is served, and its latency.

    Each PROFILE is the directory of an earlier profile, which is shown beside the new ones. The faults, load,
    nodes, seeds and backend that you do not give are those of the first PROFILE.

    Poor service does not change the exit code. It is 1 if a run fails a check, and 3 if a fault has no effect.
    """
    profiles = [profile for path in stored for profile in read_profiles(path)]
    if not stored:
        options["systems"] = options["systems"] or (DEFAULT_SYSTEM,)
    if not options["systems"] and (flags := given_flags(*options)):
        raise UserError(f"{', '.join(flags)}: stored profiles are shown as they are; to measure, add --system")
    earlier = profiles[0] if profiles and options["systems"] else None
    if earlier is not None:
        options |= inherited_options(earlier, given=[name for name in options if given_flags(name)])
    request = _request(options, earlier)
    with Terminal(quiet=as_json) as terminal:
        if earlier is not None:
            terminal.note(f"the options that are not given are those of {shown(earlier.name, 80)}")
        page = make_page(profiles, request, names, store, terminal)
    if not as_json:
        print_warnings(terminal.warnings)
    return print_page(page, terminal.warnings, as_json=as_json)


def _request(options: dict[str, Any], earlier: Profile | None) -> Request:
    if options["hold_ns"] < SHORTEST_HOLD_NS:
        raise UserError("--hold must be at least 1s, or too few operations are measured")
    earlier_cells = [] if earlier is None else [run.cell for run in earlier.runs]
    return Request(
        systems=options["systems"],
        cells=selected_cells(options["faults"], options["places"], options["strengths"], earlier_cells),
        seeds=range(options["seed"], options["seed"] + options["seeds"]),
        hold_ns=options["hold_ns"],
        options=api_options({name: options[name] for name in RUN_OPTIONS}),
        backend=options["backend"],
        timeout_ns=options["timeout_ns"],
        jobs=options["jobs"],
        sizes=options["sizes"],
    )
