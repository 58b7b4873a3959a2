"""Keeps secrets out of what an explanation or a trace quotes of a node's files and messages."""

from collections import Counter
from collections.abc import Callable, Mapping

from harness.record.redaction.credentials import PRIVATE_KEY, private_keys_in
from harness.record.redaction.masking import Mask, placeholder_for
from harness.record.redaction.secret_files import has_private_key, has_secret_name, label_of, secrets_in

VERSIONS_MAX = 32
"""How often a secret file is searched again. A program may keep changing a file whose name only sounds secret."""


class Previews:
    """It learns more secrets from what it is shown.

    So its mask must not be that of the logs: those feed triggers, and observing a run must not change it.
    """

    def __init__(self, mask: Mask) -> None:
        self.mask = mask
        self.on_secrets: Callable[[Mapping[str, str]], None] = lambda secrets: None
        """Hears of each secret that it learns, as value -> name."""
        self._learned: set[str] = set()
        self._secret_files: set[str] = set()
        self._searches: Counter[str] = Counter()

    def of_data(self, data: bytes, start: int, end: int) -> bytes:
        """``data[start:end]``, masked."""
        self.learn(dict.fromkeys(private_keys_in(data), PRIVATE_KEY))
        return self.mask.excerpt(data, start, end)

    def stand_in_for(self, path: str, content: Callable[[], bytes]) -> bytes | None:
        """The placeholder to show for any part of a secret file, or None for another file.

        ``content`` returns the start of the file as it is now.
        """
        if self._searches[path] < VERSIONS_MAX:
            self._search(path, content())
        return placeholder_for(label_of(path)) if path in self._secret_files else None

    def learn(self, secrets: Mapping[str, str]) -> None:
        if not self._learned.issuperset(secrets):
            self._learned.update(secrets)
            self.mask.add(secrets)
            self.on_secrets(secrets)

    def _search(self, path: str, data: bytes) -> None:
        self._searches[path] += 1
        secrets = secrets_in(path, data)
        self.learn(secrets)
        if has_private_key(data) or (has_secret_name(path) and secrets):
            self._secret_files.add(path)
