"""The source lines of compiled programs, read from their binaries.

table.py      a binary's lines and functions, and the names by which plans refer to them
binaries.py   builds a table from an ELF file
java/         builds a table from a jar, and puts probes into its classes
cache.py      keeps tables on disk
go.py         Go's own line table, which stripped binaries keep
dwarf.py      the line table of C, C++ and Rust
symbols.py    function names and entry addresses
own_code.py   which binaries and files belong to the system under test
coverage.py   which lines have run
"""
