"""Compose's restart policies reach the system file."""

import re

import pytest

from harness.systems.compose import Compose


@pytest.mark.parametrize(
    ("setting", "policies", "is_noted"),
    [
        ("init: true", [], False),
        ("restart: no", ["no"], False),
        ("restart: unless-stopped", ["always"], False),
        ("restart: 'on-failure:3'", ["on-failure"], True),
        ("deploy: {restart_policy: {condition: none}}", ["no"], False),
        ("deploy: {restart_policy: {delay: 5s}}", ["always"], True),
        ("restart: sometimes", [], True),
    ],
)
def test_policy_is_translated_or_noted(tmp_path, setting, policies, is_noted):
    file = tmp_path / "compose.yaml"
    file.write_text(f"services: {{worker: {{image: shop, {setting}}}}}")
    compose = Compose(file, tmp_path)
    assert re.findall(r"restart=.([\w-]+)", compose.source()) == policies
    assert any("restart" in note for note in compose.notes) == is_noted
