"""The import rules of docs/internals/architecture.md. ``optional_features.py`` has the lists of folders."""

import graphlib

from tests.harness.import_graph import all_imports, path_of
from tests.harness.optional_features import KNOW_EVERY_KIND, MUTUAL_TYPES, REGISTRIES, feature_of, kind_of


def test_the_core_imports_optional_features_only_lazily() -> None:
    eager = [(path_of(one.module), path_of(one.imported)) for one in all_imports() if one.is_eager]
    found = [(path, imported) for path, imported in eager if feature_of(imported) and not feature_of(path)]
    assert found == [], "use `lazy import`, and use the name only if the feature is in use"


def test_generic_code_reaches_a_kind_only_through_a_registry() -> None:
    edges = [(path_of(one.module), path_of(one.imported)) for one in all_imports()]
    crossing = [(path, imported) for path, imported in edges if kind_of(imported) not in ("", kind_of(path))]
    found = [edge for edge in crossing if not edge[0].startswith((*REGISTRIES, *KNOW_EVERY_KIND))]
    assert found == [], "add a method to harness/system_kind.py"


def test_no_files_import_each_other_in_a_cycle() -> None:
    order = graphlib.TopologicalSorter()
    for module, imported, is_eager in all_imports():
        may_point_back = path_of(module).startswith((*REGISTRIES, *MUTUAL_TYPES))
        if is_eager or not may_point_back:
            order.add(module, imported)
    order.prepare()
