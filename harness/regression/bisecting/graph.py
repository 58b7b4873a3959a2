"""The commits between GOOD and BAD. A commit is known by its position, and a set of commits is a bit mask."""

from collections.abc import Iterator, Sequence

from harness.errors import UserError
from harness.regression.repository import Commit, Repository

GOOD = 0
MAX_COMMITS = 50_000
"""The masks of this many commits take about 200 MB."""


class Graph:
    """Parents come before their children, so GOOD is first and BAD last."""

    def __init__(self, commits: Sequence[Commit], parents: Sequence[Sequence[int]]) -> None:
        self.commits = commits
        self.parents = parents
        self.bad = len(commits) - 1
        self.contents: list[int] = []
        """For each commit, itself and its ancestors."""
        for position, own_parents in enumerate(parents):
            mask = 1 << position | 1 << GOOD
            for parent in own_parents:
                mask |= self.contents[parent]
            self.contents.append(mask)

    def contains(self, commit: int, ancestor: int) -> bool:
        """Every commit contains itself."""
        return bool(self.contents[commit] >> ancestor & 1)

    def contents_of(self, commit: int) -> Iterator[int]:
        digits = reversed(f"{self.contents[commit]:b}")
        return (position for position, digit in enumerate(digits) if digit == "1")


def read_graph(repository: Repository, good: Commit, bad: Commit) -> Graph:
    """``good`` must be an ancestor of ``bad``. Raises UserError if there are too many commits."""
    selection = ("--topo-order", "--reverse", f"--max-count={MAX_COMMITS + 1}", f"{good.hash}..{bad.hash}")
    entries = [entry.split("\n", 3) for entry in repository.formatted_commits("%H%n%P%n%ct%n%s", *selection)]
    if len(entries) > MAX_COMMITS:
        raise UserError(f"there are over {MAX_COMMITS:,} commits between GOOD and BAD; name a later GOOD")
    commits = [good]
    parents: list[list[int]] = [[]]
    positions: dict[str, int] = {}
    for full_hash, parent_hashes, time_s, subject in entries:
        positions[full_hash] = len(commits)
        commits.append(Commit(full_hash, subject.encode(errors="replace").decode(), int(time_s)))
        # A parent outside the range is an ancestor of GOOD, which stands for it.
        parents.append([positions.get(parent, GOOD) for parent in parent_hashes.split()])
    return Graph(commits, parents)
