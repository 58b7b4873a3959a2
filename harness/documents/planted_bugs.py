"""``docs/reference/mutants.md``: how to plant a bug, the rule methods, and all planted bugs, from the code itself."""

from __future__ import annotations

import inspect

from harness.paxos.mutation.document import origin
from paxos_impl.mutants.registry import FAMILIES, all_mutants
from paxos_impl.mutants.rules import RULE_METHODS
from paxos_impl.mutants.waiting import PAIRS
from paxos_impl.parts import CORRECT

_INTRO = """# Planted bugs

Written by `make docs` from the code; do not edit.

A *mutant* is the protocol with one rule broken: a subclass that overrides one rule method. The protocol code knows nothing of
it; `Parts` says which class is used where. How soon each one is found is in the [kill matrix](kill-matrix.md).

## Plant your own

Write a file anywhere:

```python
from paxos_impl.acceptor import Acceptor
from paxos_impl.mutants.registry import mutant


@mutant("X1", "a promise is forgotten when the node restarts", rule="P1a", breaks="A")
class PromiseNotKept(Acceptor):
    def log_promise(self, ballot):
        pass
```

* Plant it as `FILE.py:X1`; two bugs at once as `A01+P05`.
* A bug that needs two classes gives both the same id. An id holds none of `+ : ,`; each class has a name of its own.
* It must do the same whenever the same plan is run: no random numbers, no clock, and what it remembers is kept in `self`,
  not in its class or module. Every kill is run twice, and counts only if both runs end the same way.
* `breaks`: A agreement, V validity, I integrity or order, D durability, L linearizability, X exactly-once, P progress,
  R replicas diverge. A mutant with `equivalent` says why it breaks nothing; it must survive.

A plan made with a planted bug holds its id, the hash of its source and, for a bug of your own file, the text of that file.
So a plan from a stranger is a program: read it before you run it.

## Measure many

`torture matrix --mutants FILE.py` runs 20 schedules with each bug of the file. The survivors go on to 200, and then to the
whole budget (`--budget`, 5,000). You may stop at any time: the same command goes on where it stopped, from
`store/matrix.jsonl` (`--state`). Bugs whose text, or a helper they use in the file, has changed are measured anew; imported
files are not looked at. After a change of the project's own code, kills and full budgets are kept, with a warning.

One trial each tells what dies; `--trials 20` gives figures.

Few plans of the portfolio have leases, changes of members, lost disks, checksums, epochs, MultiOps or a large state. If a bug
overrides a method of such a rule, or uses one of its attributes, three of its four plans come from the strategy for that rule
(`harness/paxos/mutation/aim.py`).
`--strategy together` has several of these rules in each plan.

## When a bug survives

The output says how often the methods that it overrides were called:

    survived: G25/portfolio base 0: 60 schedules; backoff_factor was called in 60 of them (3094 times)

* Never called: these schedules did not try it. Does it need an option or a deployment that they lack?
* For a method that only reads and returns a truth value or a number, it also says how often the correct rule would have
  answered differently. Never: the bug has done nothing yet, so it needs a rarer situation and a larger budget.
* It did something and no check noticed: it may break nothing.
"""


def document() -> str:
    lines = [_INTRO, "## Rule methods", ""]
    for place, methods in RULE_METHODS.items():
        base = getattr(CORRECT, place)
        lines += [f"### `{base.__name__}` (`parts.{place}`, {base.__module__.replace('.', '/')}.py)", ""]
        lines += ["| method | rule |", "|---|---|"]
        lines += [f"| `{name}` | {_first_sentence(inspect.getdoc(getattr(base, name)))} |" for name in methods]
        lines.append("")
    lines += ["## The planted bugs", ""]
    known = all_mutants().values()
    for family in FAMILIES:
        lines += [f"### {family.capitalize()}", "", "| id | bug | rule | paper | breaks | source | seen by |"]
        lines.append("|---|---|---|---|---|---|---|")
        for one in known:
            if one.family == family:
                seen = f"none: {one.equivalent}" if one.equivalent else one.oracle
                cells = (one.id, one.about, one.rule, one.paper, one.breaks or "nothing", origin(one.source), seen)
                lines.append("| " + " | ".join(cells) + " |")
        lines.append("")
    lines += ["### Pairs", "", "| ids | why they bite together |", "|---|---|"]
    lines += [f"| {pair.ids} | {pair.why} |" for pair in PAIRS]
    return "\n".join(lines) + "\n"


def _first_sentence(text: str | None) -> str:
    if not text:
        return ""
    paragraph = " ".join(text.split("\n\n")[0].split())
    return paragraph.replace("|", "\\|")
