"""The cluster's lines in /etc/hosts."""

from collections.abc import Sequence


def hosts_lines(machines: Sequence[tuple[str, str, Sequence[str]]]) -> list[str]:
    """``machines``: the address, name and aliases of each. An alias such as ``n1`` wins over another machine's name."""
    claimed = {alias for _, _, aliases in machines for alias in aliases}
    lines = []
    for address, name, aliases in machines:
        names = aliases if name in claimed else [name, *aliases]
        if names:
            lines.append(" ".join([address, *names]))
    return lines
