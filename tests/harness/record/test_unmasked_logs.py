import shutil

import pytest

from harness.backends.output import OutputLog
from harness.record.log_lines import Logs
from harness.record.redaction.masking import Mask
from harness.record.results import CheckResult, Verdict
from harness.record.unmasked_checks import masked_result, note_unchecked, with_unmasked_checks
from harness.record.unmasked_logs import LINK, keeping_unmasked_logs

SECRET = "kettle-Zq81mPx"
MASK = Mask({SECRET: "TOKEN", "73914682": "PIN"})


def test_only_the_recording_process_reads_the_unmasked_lines(tmp_path):
    run, killed = tmp_path / "run", tmp_path / "killed"
    (run / "logs").mkdir(parents=True)
    with keeping_unmasked_logs(run):
        log = OutputLog(run / "logs/n1.1.log", {"login": SECRET}, started_ns=0, now_ns=lambda: 0)
        log.mask = MASK
        log.take(b"first\n", pid=7)
        assert log.take(f"login {SECRET}\n".encode(), pid=8) == ["login"]
        log.close()
        assert [(line.pid, line.text) for line in Logs(run).lines] == [(7, "first"), (8, f"login {SECRET}")]
        assert SECRET not in (run / "logs/n1.1.log").read_text()
        private = (run / LINK).readlink()
        shutil.copytree(run, killed, symlinks=True)
        (killed / LINK).unlink()
        (killed / LINK).symlink_to(shutil.copytree(private, tmp_path / "leftover"))
    assert not private.exists()
    assert not (run / LINK).is_symlink()
    assert Logs(run).lines[-1].text == Logs(killed).lines[-1].text == "login ${secret:TOKEN}"


def test_run_that_was_masked_without_a_check_cannot_pass(tmp_path):
    note_unchecked(tmp_path)
    assert [check.verdict for check in with_unmasked_checks(tmp_path, [])] == [Verdict.INCONCLUSIVE]


@pytest.mark.parametrize("summary", ["learned `a kettle…`", "learned `…q81mPx b`", "learned `Zq81`"])
def test_stored_result_quotes_no_part_of_a_secret(summary):
    result = masked_result(CheckResult("agreement", Verdict.FAIL, summary, stats={"pin": 73914682}), MASK)
    assert "${secret:TOKEN}" in result.summary
    assert "kett" not in result.summary and "q81" not in result.summary
    assert result.stats == {"pin": "${secret:PIN}"}
