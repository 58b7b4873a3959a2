"""Lists the exported functions and classes, with every public member, in the format of ``modules.txt``.

At a release, run ``python tests/released/list_exports.py > tests/released/exports/COMMIT.txt``. To list other classes,
name them as arguments, each as ``module:Class``.
"""

import ast
import inspect
import sys
from functools import cache
from importlib import import_module
from pkgutil import resolve_name

import harness


@cache
def public_members(owner: type) -> set[str]:
    """Methods, properties, fields, and the attributes that methods assign. Those of other projects' classes are left out."""
    names = set()
    for base in owner.__mro__:
        if not base.__module__.startswith(("harness", "nemesis", "paxos_impl")):
            continue
        names.update(vars(base), inspect.get_annotations(base))
        for node in ast.walk(ast.parse(inspect.getsource(base))):
            if (
                isinstance(node, ast.Attribute)
                and isinstance(node.ctx, ast.Store)
                and ast.unparse(node.value) == "self"
            ):
                names.add(node.attr)
    return {name for name in names if not name.startswith("_")}


def parameters(function) -> str:
    """For example ``(a,b=,*,c=)``, where ``=`` marks a default. Empty if there is no signature."""
    try:
        signature = inspect.signature(function)
    except (TypeError, ValueError):
        return ""
    bare = [
        parameter.replace(
            annotation=parameter.empty, default=parameter.empty if parameter.default is parameter.empty else 0
        )
        for parameter in signature.parameters.values()
    ]
    return str(inspect.Signature(bare)).replace("=0", "=").replace(" ", "")


def exported() -> list[str]:
    """``module:name`` of everything in the API reference."""
    records = import_module("harness.documents.api").RECORDS
    paths = [f"harness:{name}" for name in harness.__all__]
    return paths + [
        f"{record.__module__}:{record.__name__}" for record in records if record.__name__ not in harness.__all__
    ]


def main() -> None:
    for path in sys.argv[1:] or exported():
        module, name = path.split(":")
        value = resolve_name(path)
        print(f"{module}: {name}{parameters(value)}")
        if inspect.isclass(value):
            for member in sorted(public_members(value)):
                print(f"{module}: {name}.{member}{parameters(getattr(value, member, None))}")


if __name__ == "__main__":
    main()
