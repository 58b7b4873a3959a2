"""Reads the docstrings of fields, which Python does not keep at run time."""

import ast
import inspect
from itertools import pairwise


def field_descriptions(record: type) -> dict[str, str]:
    (definition,) = ast.parse(inspect.getsource(record)).body
    return {
        ast.unparse(node.target): ast.literal_eval(following.value)
        for node, following in pairwise(ast.iter_child_nodes(definition))
        if isinstance(node, ast.AnnAssign) and isinstance(following, ast.Expr)
    }
