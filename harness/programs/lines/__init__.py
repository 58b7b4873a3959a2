"""The source lines of compiled programs, read from their binaries.

table.py      a binary's lines and functions, and the names by which plans refer to them
binaries.py   reads the functions of an ELF file, with their lines
building.py   builds a table from those
java/         builds a table from a jar, and puts probes into its classes
cache.py      keeps tables on disk
elf.py        a small ELF reader, which the tracer uses too
go_table.py   Go's own table of functions and lines, which stripped binaries keep
go.py         selects the system's functions and lines from it
              (go_statements.py finds where each line begins)
dwarf.py      the line table of C, C++ and Rust
leb128.py     the integers in both tables
symbols.py    function names and entry addresses
demangling.py the names of C++ and Rust functions
own_code.py   which binaries and files belong to the system under test
coverage.py   which lines have run
"""
