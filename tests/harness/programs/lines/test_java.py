"""Classes with probes are valid and behave as before, and damaged ones are left alone."""

import random
import shutil
import subprocess
import zlib

import pytest

from harness.programs.lines.java.libraries import LibraryFinder, build_library, fingerprint
from harness.programs.lines.own_code import OwnCode
from harness.programs.lines.table import site_error

SOURCE = """
public class Shapes {
    static int sum;
    static void huge() { HUGE }
    static String choose(int n) {
        long big = 1L << 40;
        n += 1000;
        switch (n) {
            case 1000: case 1001: big++;
            case 1002: big *= 3; break;
        }
        switch (n) {
            case 1003: return "three";
            case 99999: return "many";
        }
        return new StringBuilder(n % 2 == 0
            ? "even"
            : "odd").append(big).toString();
    }
    public static void main(String[] arguments) {
        huge();
        for (int n = 0; n < 5; n++) {
            try {
                synchronized (arguments) { System.out.println(choose(n) + sum / n); }
            } catch (ArithmeticException error) {
                System.out.println(error.getStackTrace()[0]);
            } finally {
                Runnable count = () -> sum++; count.run();
            }
        }
    }
}
class Probe_in_the_same_size { public static void hit(int probe) {} }
""".replace("HUGE", "sum++;\n" * 5000)


@pytest.fixture(scope="module")
def compiled(tmp_path_factory):
    if not shutil.which("javac"):
        pytest.skip("needs a JDK")
    folder = tmp_path_factory.mktemp("shapes")
    (folder / "Shapes.java").write_text(SOURCE)
    subprocess.run(["javac", "-J-XX:TieredStopAtLevel=1", "-g", "Shapes.java"], cwd=folder, check=True, timeout=120)
    return folder / "Shapes.class"


def output(*class_path):
    command = ["java", "-Xint", "-XX:+UseSerialGC", "-cp", ":".join(map(str, class_path)), "Shapes"]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, timeout=60).stdout


@pytest.mark.slow
def test_probed_class_passes_verification_and_prints_the_same(compiled, tmp_path):
    library = build_library("", "shapes", [compiled.read_bytes()], OwnCode())
    (probed,) = library.classes.values()
    without_agent = probed.link(7).replace(b"java/lang/TortureProbe", b"Probe_in_the_same_size")
    (tmp_path / "Shapes.class").write_bytes(without_agent)
    assert output(tmp_path, compiled.parent) == output(compiled.parent)

    table = library.table
    assert not site_error("function:Shapes.choose", [table])
    assert site_error("function:huge", [table]), "it has no room for probes"
    number = SOURCE.partition("Runnable")[0].count("\n") + 1
    (shared,) = [line for line in table.outline.lines if line.number == number]
    assert table.outline.functions[shared.function].name == "Shapes.main"
    assert len(table.offsets(f"line:Shapes.java:{number}")) == 4, "three copies of `finally`, and the lambda"


@pytest.mark.slow
def test_damaged_classes_give_a_consistent_table(compiled):
    original = compiled.with_name("Probe_in_the_same_size.class").read_bytes()
    draw = random.Random(1)
    for size in range(len(original)):
        damaged = bytearray(original)
        damaged[size] = draw.randrange(256)
        assert not build_library("", "", [original[:size]], OwnCode()).classes
        table = build_library("", "", [bytes(damaged)], OwnCode()).table
        assert table.lines_at.keys() | table.entries.keys() == table.original.keys()


@pytest.mark.slow
def test_a_class_that_differs_from_its_file_gets_no_probes(compiled):
    data = compiled.read_bytes()
    finder = LibraryFinder(OwnCode())
    not_jars = [str(compiled), "/nonexistent.jar"]
    assert finder.find("Shapes", fingerprint(len(data), zlib.crc32(data)), not_jars, str(compiled))
    assert not finder.find("Shapes", fingerprint(len(data), 0), not_jars, str(compiled))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "own", "expected"),
    [
        ("kafka/log/Log$Segment", OwnCode(), True),
        ("io/netty/Channel", OwnCode(), False),
        ("org/example/shaded/io/netty/Channel", OwnCode(), False),
        ("io/netty/Channel", OwnCode(include="io/netty/"), True),
        ("kafka/log/Log$Segment", OwnCode(exclude=r"/Log\.java"), False),
    ],
)
def test_own_classes(name, own, expected):
    assert own.has_class(name) == expected
