"""The tokens that well-known services issue. Their prefixes make them secrets, whatever they are called."""

import re
from collections.abc import Iterator

TOKEN = "TOKEN"
"""The name of a token whose variable is unknown."""
_FORMS = {
    ("ghp_", "gho_", "ghu_", "ghs_", "ghr_", "npm_", "hf_"): "[A-Za-z0-9]{30,}",
    ("github_pat_", "glpat-", "gldt-", "glrt-", "glptt-", "glcbt-", "dckr_pat_", "hvs.", "hvb."): r"[\w-]{20,}",
    ("xoxb-", "xoxp-", "xoxa-", "xoxs-", "xoxr-", "xapp-"): r"\d[\w-]{16,}",
    ("sk_live_", "sk_test_", "rk_live_", "rk_test_", "whsec_", "dop_v1_", "shpat_"): "[A-Za-z0-9]{20,}",
    ("sk-proj-", "sk-ant-", "pypi-Ag", "ya29.", "AIza", "AGE-SECRET-KEY-1"): r"[\w-]{30,}",
    ("sk-",): "[A-Za-z0-9]{32,}",
    ("SG.",): r"[\w-]{20,}\.[\w-]{30,}",
    ("AKIA", "ASIA"): "[A-Z0-9]{16}(?![A-Za-z0-9])",
}
_PATTERNS = {
    # The boundary is checked after the prefix, because a pattern that begins with a literal is found much faster.
    prefix: re.compile(rf"{re.escape(prefix)}(?<![A-Za-z0-9]{re.escape(prefix)}){rest}", re.ASCII)
    for prefixes, rest in _FORMS.items()
    for prefix in prefixes
}
JSON_WEB_TOKEN = re.compile(r"(?<![\w-])eyJ[\w-]{8,}\.eyJ[\w-]{8,}\.[\w-]{16,}", re.ASCII)
"""It counts in settings, but not in logs, because a system under test may issue one for each request."""


def provider_tokens_in(text: str) -> Iterator[re.Match[str]]:
    for prefix, pattern in _PATTERNS.items():
        if all(map(text.__contains__, prefix)):  # a search for one character is many times as fast
            yield from pattern.finditer(text)
