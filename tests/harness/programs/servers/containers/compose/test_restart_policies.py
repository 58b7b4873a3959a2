"""Restart policies and grace periods mean what the Compose Specification says, for nodes and jobs alike."""

import pytest

from harness.errors import UserError
from harness.programs.servers.containers.from_compose.system_file import Compose
from harness.systems.launching.restart_policy import forbidding_policy, restart_delay_ns


def translated(folder, setting):
    """A node and a job with this setting."""
    file = folder / "compose.yaml"
    waits = "depends_on: {job: {condition: service_completed_successfully}}"
    file.write_text(f"services: {{worker: {{image: shop, {waits}, {setting}}}, job: {{image: shop, {setting}}}}}")
    names = {}
    exec(Compose(file, folder).source(), names)
    return names["MyStore"].services


@pytest.mark.parametrize(
    ("setting", "after_success", "after_failure"),
    [
        ("init: true", 0, 0),
        ("restart: no", 0, 0),
        ("restart: always", 9, 9),
        ("restart: unless-stopped", 9, 9),
        ("restart: on-failure", 0, 9),
        ("restart: 'on-failure:3'", 0, 3),
        ("restart: always, deploy: {restart_policy: {condition: none}}", 0, 0),
        ("deploy: {restart_policy: {delay: 5s}}", 9, 9),
        ("deploy: {restart_policy: {condition: on-failure, max_attempts: 2}}", 0, 2),
    ],
)
def test_how_many_of_nine_exits_are_followed_by_a_restart(tmp_path, setting, after_success, after_failure):
    for service in translated(tmp_path, setting):
        restarts = [sum(not forbidding_policy(service, code, earlier) for earlier in range(9)) for code in (0, 1)]
        assert restarts == [after_success, after_failure]


@pytest.mark.parametrize(
    ("setting", "delays_s"), [("restart: always", [0.1, 0.2, 60]), ("deploy: {restart_policy: {delay: 5s}}", [5, 5, 5])]
)
def test_delay_doubles_unless_the_file_states_it(tmp_path, setting, delays_s):
    for service in translated(tmp_path, setting):
        assert [restart_delay_ns(service, failed) / 1e9 for failed in (0, 1, 20)] == delays_s


@pytest.mark.parametrize(("written", "seconds"), [("1m30s", 90), ("500ms", 0.5), ("0s", 0)])
def test_grace_period_is_translated(tmp_path, written, seconds):
    assert {service.stop_grace_s for service in translated(tmp_path, f"stop_grace_period: {written}")} == {seconds}


@pytest.mark.parametrize("setting", ["restart: sometimes", "restart: 'on-failure:x'", "stop_grace_period: 30"])
def test_invalid_setting_is_refused(tmp_path, setting):
    with pytest.raises(UserError, match="worker"):
        translated(tmp_path, setting)
