"""An uncaught error counts however much its process prints afterwards, and however long it takes to exit."""

import pytest

from harness.backends.exits import EXIT_OUTPUT_LINES
from harness.record.excuses import voiding
from tests.harness.programs.checks.recordings import Run

HEADER = "Traceback (most recent call last):"
TOP = '  File "a.py", line 9, in <module>'


def traceback(error, *outer_frames):
    return [HEADER, *outer_frames, '  File "a.py", line 5, in load', "    next(rows)", error]


def script(error):
    return traceback(error, TOP)


def module(error):
    return traceback(error, '  File "<frozen runpy>", line 203, in _run_module_as_main', TOP)


def thread(error):
    return traceback(error, '  File "/usr/lib/python3.15/threading.py", line 1, in _bootstrap_inner')


def logged(error):
    return traceback(error, '  File "a.py", line 7, in retry')


def chained(error):
    return [
        *logged("OSError: busy"),
        "",
        "During handling of the above exception, another exception occurred:",
        "",
        *script(error),
    ]


def jvm(error):
    return [f'Exception in thread "main" {error}', "\tat Store.load(Store.java:5)"]


def node(error):
    return ["/a.js:5", "throw error;", "^", "", error, "    at load (/a.js:5:1)", "", "Node.js v26.0.0"]


def afterwards(count):
    return [f"closing the store, step {number}" for number in range(count)]


def printed(run, at, report, count, linger_s):
    """Return the lines that are recorded with the exit."""
    run.log(at, "n2", "\n".join(report))
    for line in afterwards(count):
        run.log(at + linger_s, "n2", line)
    return "\n".join([*report, *afterwards(count)][-EXIT_OUTPUT_LINES:])


def fails_to_start(run, report, count, linger_s):
    run.fault("kill", 1, 2, "n2")
    run.fault("partition", 1, 15, "n2")
    run.note(2.1 + linger_s, "exit", "n2", code=1, said=printed(run, 2.1, report, count, linger_s))


def fails_to_stop(run, report, count, linger_s, at=2.1):
    run.fault("terminate", 2, 2.2 + linger_s, "n2")
    run.rows[-1].evidence["stopped"] = {"n2": {"exit_code": 1}}
    printed(run, at, report, count, linger_s)


def loses_a_child(run, report, count, linger_s):
    printed(run, 2.1, report, count, linger_s)
    (run.directory / "trace").mkdir(exist_ok=True)
    (run.directory / "trace" / "n2.1.pids").write_text("0 77\n")
    evidence = {"pid": 77, "code": 1, "ago_ns": 0, "lived_ns": (1 + linger_s) * 10**9, "has_received": False}
    run.note(2.1 + linger_s, "child_exit", "n2", **evidence)


def passes(run):
    results = run.results()
    return not results.violations and not voiding(results.excused)


ENDINGS = pytest.mark.parametrize(("count", "linger_s"), [(0, 0), (6, 0), (400, 0), (0, 2), (6, 2)])
SITUATIONS = pytest.mark.parametrize("situation", [fails_to_start, fails_to_stop, loses_a_child])


@ENDINGS
@pytest.mark.parametrize("report", [script, module, chained, thread, jvm, node])
@SITUATIONS
def test_uncaught_error_never_passes(tmp_path, situation, report, count, linger_s):
    run = Run(tmp_path / "run")
    situation(run, report("Stale: ballot 3"), count, linger_s)
    assert not passes(run)


@pytest.mark.parametrize("report", [script, module, chained, thread])
@SITUATIONS
def test_uncaught_error_never_passes_wherever_another_thread_prints(tmp_path, situation, report):
    lines = report("Stale: ballot 3")
    for position in range(len(lines)):
        run = Run(tmp_path / f"run{position}")
        situation(run, [*lines[:position], "flushing the log", *lines[position:]], 6, 0)
        assert not passes(run), position


@ENDINGS
@pytest.mark.parametrize("report", [script, module, chained, jvm, node])
def test_uncaught_error_that_names_an_obstacle_excuses_a_start(tmp_path, report, count, linger_s):
    run = Run(tmp_path / "run")
    fails_to_start(run, report("NoQuorum: no peer answers"), count, linger_s)
    assert passes(run)


def test_obstacle_of_the_main_thread_does_not_excuse_the_error_of_another(tmp_path):
    run = Run(tmp_path / "run")
    fails_to_start(run, [*thread("Stale: ballot 3"), *script("NoQuorum: no peer answers")], 0, 0)
    assert not passes(run)


@SITUATIONS
def test_logged_traceback_is_no_uncaught_error(tmp_path, situation):
    run = Run(tmp_path / "run")
    situation(run, logged("Stale: ballot 3"), 6, 0)
    assert passes(run)


def test_traceback_before_the_request_to_stop_is_not_charged_to_the_shutdown(tmp_path):
    run = Run(tmp_path / "run")
    fails_to_stop(run, script("Stale: ballot 3"), 6, 0.5, at=1.9)
    assert passes(run)
