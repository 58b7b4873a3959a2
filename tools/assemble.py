"""Rebuild the stored machine code from ``harness/programs/virtual/assembly/*.s``. It needs GNU binutils for x86-64.

Run it as ``python -m tools.assemble``.
"""

import io
import json
import subprocess
import tempfile
import textwrap
from collections.abc import Mapping, Sequence
from pathlib import Path

from elftools.elf.elffile import ELFFile
from elftools.elf.sections import SymbolTableSection

from harness.programs.virtual.kernel import injected_code
from harness.programs.virtual.runtimes import java_agent


def build_injected_code() -> str:
    """Return the JSON text with the code and the offsets of its labels."""
    start = injected_code.CODE
    options = [f"-Ttext={start:#x}", f"--entry={start:#x}"]
    options += [f"--defsym={name}={address:#x}" for name, address in injected_code.DATA_ADDRESSES.items()]
    image = _build(injected_code.ASSEMBLED.with_suffix(".s"), injected_code.ASSEMBLY_CONSTANTS, options)
    code = code_of(image)
    symbols = ELFFile(io.BytesIO(image)).get_section_by_name(".symtab")
    assert isinstance(symbols, SymbolTableSection)
    offsets = {symbol.name: symbol["st_value"] - start for symbol in symbols.iter_symbols() if symbol.name}
    labels = {name: offset for name, offset in sorted(offsets.items()) if 0 <= offset < len(code)}
    return json.dumps({"labels": labels, "code": textwrap.wrap(code.hex(), 96)}, indent=1) + "\n"


def build_java_agent() -> bytes:
    """Return the shared library. Its sections have fixed addresses, so that its code is the same with every linker."""
    options = ["-shared", "--strip-all", "--hash-style=both", "-znoexecstack", "-znorelro", "-zmax-page-size=4096"]
    options += ["-Ttext=0x1000", "-Tbss=0x3000"]
    options += ["--no-ld-generated-unwind-info"]  # it would leave an empty segment
    return _build(java_agent.LIBRARY.with_suffix(".s"), java_agent.ASSEMBLY_CONSTANTS, options)


def code_of(image: bytes) -> bytes:
    section = ELFFile(io.BytesIO(image)).get_section_by_name(".text")
    assert section is not None
    return bytes(section.data())


def _build(source: Path, constants: Mapping[str, int], linker_options: Sequence[str]) -> bytes:
    definitions = [f"--defsym={name}={value}" for name, value in constants.items()]
    with tempfile.TemporaryDirectory() as directory:
        subprocess.run(["as", "--64", *definitions, "-o", "code.o", str(source)], cwd=directory, check=True)
        subprocess.run(["ld", *linker_options, "-o", "linked", "code.o"], cwd=directory, check=True)
        return Path(directory, "linked").read_bytes()


if __name__ == "__main__":
    injected_code.ASSEMBLED.write_text(build_injected_code())
    java_agent.LIBRARY.write_bytes(build_java_agent())
