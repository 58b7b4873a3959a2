"""Names an application's nodes by their roles: ``web1``, ``web2`` and ``redis``, instead of ``n1`` to ``n3``."""

import re
from collections.abc import Sequence

from msgspec.structs import replace

from harness.record.explanation import Event, Explanation
from harness.text.lists import joined

_QUOTED_OR_NODE = re.compile(r"`[^`]*`|(?<!\w)'[^']*'|(?<![\w/])n\d+\b")


def with_role_names(explanation: Explanation, roles: Sequence[str]) -> Explanation:
    """``roles``: that of each node. Quoted text stays as it is."""
    names = {}
    for position, (node, role) in enumerate(zip(explanation.nodes, roles, strict=True)):
        if role:
            names[node] = role if roles.count(role) == 1 else f"{role}{roles[: position + 1].count(role)}"
    if not names or len(set(names.values())) < len(names):
        return explanation

    def renamed(text: str) -> str:
        return _QUOTED_OR_NODE.sub(lambda found: names.get(found[0], found[0]), text)

    def renamed_event(event: Event) -> Event:
        nodes = tuple(map(renamed, event.nodes))
        return replace(event, node=renamed(event.node), peer=renamed(event.peer), text=renamed(event.text), nodes=nodes)

    legend = joined([f"{name} is {node}" for node, name in names.items()])
    return replace(
        explanation,
        headline=renamed(explanation.headline),
        summary=tuple(map(renamed, explanation.summary)),
        events=tuple(map(renamed_event, explanation.events)),
        more_events=tuple(map(renamed_event, explanation.more_events)),
        nodes=tuple(map(renamed, explanation.nodes)),
        notes=(*explanation.notes, f"In logs and plans, {legend}."),
    )
