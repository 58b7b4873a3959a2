"""Masks the text that reaches the store from outside a run, such as a build's output or a traceback."""

from collections.abc import Iterable
from pathlib import Path

from harness.host.ownership import write_output_with_backup
from harness.record.redaction.credentials import PRIVATE_KEY, credentials_in, is_plain_word, private_keys_in
from harness.record.redaction.masking import Mask, shell_secrets
from harness.record.redaction.provider_tokens import TOKEN, provider_tokens_in
from harness.record.redaction.secret_files import secrets_in_files


def evident_secrets(data: bytes) -> dict[str, str]:
    """The secrets that are recognized by their form alone, as value -> name."""
    tokens = (token[0] for token in provider_tokens_in(data.decode("latin-1")))
    return dict.fromkeys(tokens, TOKEN) | dict.fromkeys(private_keys_in(data), PRIVATE_KEY)


def write_masked(path: Path, data: bytes, *, command: str = "", files: Iterable[Path] = ()) -> None:
    """Write the text without the secrets of the shell, of the ``command`` that printed it, and of these files."""
    mask = Mask(shell_secrets())
    mask.add(secrets_in_files(files))
    mask.add(evident_secrets(data))
    for text in (command, data.decode(errors="replace")):
        found = {text[start:end]: name for start, end, name in credentials_in(text)}
        mask.add({value: name for value, name in found.items() if text is command or not is_plain_word(value)})
    write_output_with_backup(path, mask.data(data))
