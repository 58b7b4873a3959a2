"""Keeps compiled templates on disk, because compiling them takes longer than rendering a report."""

from contextlib import suppress
from pathlib import Path

import jinja2
from jinja2.bccache import Bucket


class TemplateCache(jinja2.FileSystemBytecodeCache):
    """An optional cache: an entry that cannot be read or written is compiled again.

    ``settings`` must change whenever the options of the environment do, since they are compiled into the templates.
    """

    def __init__(self, directory: Path, settings: str) -> None:
        super().__init__(str(directory))
        self._settings = settings

    def get_source_checksum(self, source: str) -> str:
        return super().get_source_checksum(jinja2.__version__ + self._settings + source)

    def load_bytecode(self, bucket: Bucket) -> None:
        with suppress(Exception):  # a damaged entry can raise almost anything
            super().load_bytecode(bucket)

    def dump_bytecode(self, bucket: Bucket) -> None:
        with suppress(OSError):
            Path(self.directory).mkdir(parents=True, exist_ok=True)
            super().dump_bytecode(bucket)
