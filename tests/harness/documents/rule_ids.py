"""Finds the rule ids in the source: the strings that reach a parameter, field or variable called ``rule``."""

import ast
import re
from collections import defaultdict

ID = re.compile(r"([a-z0-9-]+/)?[A-Za-z][A-Za-z0-9-]+")
"""Many checkers give only the part after the slash."""


def rule_ids(sources):
    """``sources``: name -> text. Returns pairs of a source's name and an id."""
    nodes = {name: list(ast.walk(ast.parse(text))) for name, text in sources.items()}
    every_node = [node for own in nodes.values() for node in own]
    # Functions with everyday names, such as `add`, count only in their own file.
    shared_positions = {name: at for name, at in _positions(every_node).items() if re.match("[A-Z]|violation", name)}
    shared_constants = _constants(every_node)
    found = set()
    for name, own in nodes.items():
        positions = shared_positions | _positions(own)
        constants = shared_constants | _constants(own)
        for expression in _rule_expressions(own, positions):
            found |= {(name, text) for text in _strings(expression, constants) if ID.fullmatch(text)}
    return found


def _positions(nodes):
    """Function or class -> the positions at which those of that name take a rule."""
    positions = defaultdict(set)
    for node in nodes:
        if isinstance(node, ast.FunctionDef | ast.ClassDef):
            positions[node.name] |= {index for index, name in enumerate(_parameters(node)) if name == "rule"}
    return dict(positions)


def _parameters(node):
    if isinstance(node, ast.FunctionDef):
        return [parameter.arg for parameter in node.args.args if parameter.arg != "self"]
    for member in node.body:
        if isinstance(member, ast.FunctionDef) and member.name == "__init__":
            return _parameters(member)
    return [_name(member.target) for member in node.body if isinstance(member, ast.AnnAssign)]


def _constants(nodes):
    assignments = (node for node in nodes if isinstance(node, ast.Assign) and isinstance(node.value, ast.Constant))
    return {_name(node.targets[0]): node.value for node in assignments if _name(node.targets[0]).isupper()}


def _rule_expressions(nodes, positions):
    for node in nodes:
        if isinstance(node, ast.keyword) and node.arg == "rule":
            yield node.value
        elif isinstance(node, ast.Call):
            yield from (node.args[index] for index in positions.get(_name(node.func), ()) if index < len(node.args))
        elif isinstance(node, ast.Assign):
            pairs = zip(_elements(node.targets[0]), _elements(node.value), strict=False)
            yield from (value for target, value in pairs if _name(target) == "rule")


def _strings(expression, constants):
    if isinstance(expression, ast.IfExp):
        return _strings(expression.body, constants) + _strings(expression.orelse, constants)
    expression = constants.get(_name(expression), expression)
    return [expression.value] if isinstance(expression, ast.Constant) and isinstance(expression.value, str) else []


def _elements(node):
    return node.elts if isinstance(node, ast.Tuple) else [node]


def _name(node):
    return getattr(node, "id", "") or getattr(node, "attr", "")
