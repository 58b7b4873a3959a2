"""Reads the docstrings of fields, which Python does not keep at run time."""

import ast
import inspect
from itertools import pairwise


def field_descriptions(record: type) -> dict[str, str]:
    """Map each field of the class to the docstring that follows it in the source."""
    (definition,) = ast.parse(inspect.getsource(record)).body
    return {
        ast.unparse(node.target): ast.literal_eval(following.value)
        for node, following in pairwise(ast.iter_child_nodes(definition))
        if isinstance(node, ast.AnnAssign) and isinstance(following, ast.Expr)
    }
