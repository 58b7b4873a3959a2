"""The parts of virtual time import only the parts below them."""

from tests.harness.import_graph import all_imports, path_of
from tests.harness.optional_features import MUTUAL_TYPES

VIRTUAL = "harness.programs.virtual."
LAYERS = (
    {"stacks", "tracer"},
    {"observing", "prepared", "requests"},
    {"runtimes"},
    {"calls"},
    {"disk", "network"},
    {"kernel"},
    {"messages"},
    {"questions", "crash_images"},
)
"""From the top down. The parts that are not listed are above these."""
LAYER_OF = {part: layer for layer, parts in enumerate(LAYERS) for part in parts}


def part_of(module: str) -> str:
    return module.removeprefix(VIRTUAL).partition(".")[0]


def test_no_part_imports_a_part_above_it() -> None:
    inside = [one for one in all_imports() if one.module.startswith(VIRTUAL) and one.imported.startswith(VIRTUAL)]
    checked = [one for one in inside if one.is_eager or path_of(one.module) not in MUTUAL_TYPES]
    parts = {(part_of(one.module), part_of(one.imported)) for one in checked}
    crossing = [(part, imported) for part, imported in parts if part in LAYER_OF and part != imported]
    assert crossing
    assert [(part, imported) for part, imported in crossing if LAYER_OF[part] >= LAYER_OF.get(imported, -1)] == []
