"""Configurations (partial linearizations) of the linearizability search, and when one makes another redundant.

A configuration is (state, changes done, debts). *Changes done* are the in-flight operations that have taken effect,
other than queries (read-only) and overwrites (blind writes). *Debts* are bits that each restrict what can follow, so a
configuration dominates another with the same state and changes if its debts are a subset of the other's. There is one
debt

* for each query in flight that has not been linearized yet;
* for each overwrite in flight that has yet to take effect,
  and another if it has visibly taken effect and cannot do so again;
* for each pending operation (one without a reply) that has been linearized, and so cannot take effect again.
"""

Debts = int
Configs = dict[tuple[int, int], list[Debts]]
"""(state, changes done) -> the sets of debts that no other set dominates."""
Path = tuple[int, int, Debts]
"""One configuration: (state, changes done, debts)."""


def add(configs: Configs, state: int, done: int, debts: Debts) -> bool:
    """Add a configuration. Returns False if an existing one dominates it."""
    known = configs.get((state, done))
    if known is None:
        configs[state, done] = [debts]
        return True
    for other in known:
        if other & debts == other:
            return False
    if len(known) == 1:
        if known[0] & debts == debts:
            known[0] = debts
        else:
            known.append(debts)
        return True
    known[:] = [other for other in known if other & debts != debts]
    known.append(debts)
    return True


def paths(configs: Configs) -> list[Path]:
    return [(state, done, debts) for (state, done), debt_sets in configs.items() for debts in debt_sets]


def from_paths(chosen: list[Path]) -> Configs:
    configs: Configs = {}
    for state, done, debts in chosen:
        configs.setdefault((state, done), []).append(debts)
    return configs


def debt_count(path: Path) -> int:
    """Configurations with fewer debts are more promising."""
    return path[2].bit_count()
