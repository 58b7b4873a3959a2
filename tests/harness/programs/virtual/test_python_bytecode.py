"""Python nodes import bytecode that the harness has compiled, whatever the host has cached."""

import os
import py_compile
import sys

import pytest

from harness.programs.virtual import python_compiler
from harness.programs.virtual.python_compiler import PythonCompiler
from harness.programs.virtual.questions import PythonModule

IMPORT = """
import sys
sys.addaudithook(lambda event, details: event == "compile" and print("compiled"))
sys.path.append(sys.argv[1])
try:
    import module
except SyntaxError as error:
    print("error in line", error.lineno)
"""


@pytest.fixture
def run_import(new_cluster):
    def run(source, *options):
        """Returns the output of a node that imports the file, and the run's digest."""
        cluster = new_cluster()
        cluster.start_command(0, (sys.executable, "-S", *options, "-c", IMPORT, str(source.parent)))
        output = cluster.finish(0)
        return output, cluster.simulation.finish("")["digest"]

    return run


@pytest.mark.slow
@pytest.mark.parametrize("folder", ["project", "lib/python3/site-packages"])
def test_module_is_compiled_once_and_by_no_node(run_import, tmp_path, monkeypatch, folder):
    source = tmp_path / folder / "module.py"
    source.parent.mkdir(parents=True)
    source.write_text(f"print((lambda: {folder!r}).__code__.co_filename)")
    output, digest = run_import(source)
    assert output == [str(source)]
    monkeypatch.delattr(python_compiler, "_start_server")
    assert run_import(source) == (output, digest)


@pytest.mark.slow
def test_hosts_cache_neither_changes_a_run_nor_hides_an_edit(run_import, tmp_path):
    source = tmp_path / "module.py"
    source.write_text("print('old')")
    cold = run_import(source)
    py_compile.compile(str(source))
    assert run_import(source) == cold

    before = source.stat()
    source.write_text("print('new')")
    os.utime(source, ns=(before.st_atime_ns, before.st_mtime_ns))
    assert run_import(source)[0] == ["new"]


@pytest.mark.slow
def test_node_keeps_its_optimization_level_and_sees_its_syntax_errors(run_import, tmp_path):
    source = tmp_path / "module.py"
    source.write_text("print(__debug__)")
    assert run_import(source)[0] == ["True"]
    assert run_import(source, "-O")[0] == ["False"]
    source.write_text("\nprint(")
    assert run_import(source)[0] == ["compiled", "error in line 2"]


def test_bytecode_does_not_depend_on_what_was_compiled_before(monkeypatch):
    sources = [b"def f(rare_name): return rare_name in {None, 'a b', 1.5}", b"rare_name = '{', 'a b'", b"f'{x:{y}}'"]
    modules = [PythonModule(source, sys.version_info.minor, 0, "") for source in sources]
    results = []
    for order in (modules, modules[::-1]):
        monkeypatch.setattr(python_compiler, "_kept", {})
        compiler = PythonCompiler()
        results.append({module: compiler.bytecode(module) for module in order})
        compiler.close()
    assert results[0] == results[1]
    assert all(results[0].values())


def test_program_that_embeds_another_python_is_not_run_on_the_host(monkeypatch):
    monkeypatch.delattr(python_compiler, "_start_server")
    assert PythonCompiler().bytecode(PythonModule(b"", sys.version_info.minor + 1, 0, "/bin/sh")) == b""
