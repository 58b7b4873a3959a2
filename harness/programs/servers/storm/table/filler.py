"""Writes the episodes that fill the table.

To test the syncs of a start, it first restarts a node without any error, and so learns which steps a start takes. That
is a *survey*. It then restarts the node again for each cell, with a disk error at that cell's step.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from harness.programs.servers.storm.catalogue import stimuli_for
from harness.programs.servers.storm.composer import alone
from harness.programs.servers.storm.episode import AIMED, FOLLOW_UP, Episode
from harness.programs.servers.storm.knowledge import Knowledge
from harness.programs.servers.storm.offer import Offer
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.script import Script
from harness.programs.servers.storm.table import routes
from harness.programs.servers.storm.table.order import in_turn, is_in_lane, spent
from harness.programs.servers.storm.table.read_back import can_read_and_cut, read_and_cut
from harness.programs.servers.storm.table.tracker import Visit
from nemesis.faults import Fault
from nemesis.scheduling.growing_plan_scheduler import GrowingPlanScheduler
from nemesis.search_memory import tuning
from nemesis.search_memory.memory import STEADY, SURGE, TRANSFER, Memory, Tally
from nemesis.search_memory.parts import Trait
from nemesis.search_memory.table.cells import REQUESTS, SMALL_THEN_POWER_CUT, START, Entry, entries, is_live
from nemesis.search_memory.table.counts import THEN_POWER_CUT, Context, Counts, Table
from nemesis.targets.aliases import LEADER
from nemesis.triggers import FAULT
from nemesis.triggers.call_marks import Mark
from nemesis.triggers.single_call import FILE_WAYS, WAYS, aimed

TABLE = "table"
PAIRS = "pairs"
"""These two take the place of a scenario's name."""
SURVEY = "survey"
_ANY_NODE = ""


class Move(NamedTuple):
    episode: Episode
    visit: Visit


def allowed_ways(offer: Offer, kinds: Collection[str]) -> list[str]:
    """Garbled data is left out, because a correct node may refuse it."""
    modes = (None, "lost", "torn", *offer.reordering_modes)
    ways = WAYS if offer.trust else FILE_WAYS
    return [name for name, way in ways.items() if way.kind in kinds and way.params.get("unsynced") in modes]


def close_cells_with_causes(knowledge: Knowledge) -> None:
    """A stored campaign may have cells on files that need another fault first. No route reaches those."""
    for entry in entries(knowledge.known.table):
        if entry.context.causes and entry.context.route != REQUESTS and entry.is_due:
            knowledge.add(Memory(table=Table.of_cell(entry.context, entry.cell, Counts(missed=tuning.MOST_MISSES))))


class Filler:
    """Serves for one episode."""

    def __init__(self, live: GrowingPlanScheduler, scene: Scene) -> None:
        self._live = live
        self._scene = scene
        self._table = scene.knowledge.known.table
        self._routes = routes.routes_for(scene)
        self._nodes = {alias: live.node_of(alias, live.next_start_ns()) for alias in scene.cluster.nodes}
        self._in_context: dict[Context, list[str]] = {}
        running = {view.id for view in live.backend.agents() if view.up}
        running -= live.verification.removed.current().keys()  # no verification would cover those
        # The leader comes last, because a fault there costs an election.
        self._members = [alias for alias in (*scene.cluster.followers, LEADER) if self._nodes[alias] in running]

    def next_move(self, budget: float, skipped: Collection[str] = ()) -> tuple[str, Move] | None:
        """The route that has cost least so far, and its episode. Routes that have cost more than ``budget`` wait."""
        if not self._members:
            return None
        surveyed = [name for name, route in self._routes.items() if route.surveys]
        self._scene.knowledge.add(Memory(table=Table(surveys=dict.fromkeys(surveyed, 0))))
        affordable = [route for route in self._routes if route not in skipped and self._cost(route) <= budget]
        due = self._due_cells()
        for route in sorted(affordable, key=self._cost):
            if self._needs_survey(route):
                return route, self._survey(route)
            if cells := [entry for entry in due if entry.context.route == route]:
                return route, self._strike(self._batch(cells))
        return None

    def restart(self, nodes: Collection[int]) -> Move:
        """It completes the checks of these nodes' cells, and shows a start with more files than the surveys had."""
        script = Script(self._scene, FOLLOW_UP)
        routes.restart(script, [alias for alias, node in self._nodes.items() if node in nodes])
        episode = Episode(("restart after cells",), script.opening(grace_ns=0), tuple(script.faults), scenario=TABLE)
        return Move(episode, Visit(self._contexts(START), surveyed=nodes))

    def visit_of(self, episode: Episode) -> Visit:
        """A scenario's episode shows a route if it has no part but its stimulus."""
        route = episode.stimulus
        if episode.parts != (route,) or route not in self._routes:
            return Visit({})
        visit = Visit(self._contexts(route))
        if route in routes.SURVEYED_STIMULI:
            self._scene.knowledge.add(Memory(table=Table(surveys={route: 1})))
            nodes = [episode.opening.subject] if route in routes.ON_SUBJECT else self._members
            visit.surveyed = [self._nodes[node] for node in nodes]
        return visit

    # Choosing.

    def _cost(self, route: str) -> int:
        """Nothing, until a survey has worked. The first absence may be too short for a state transfer."""
        is_seen = any(section.visits for section in self._table.sections.values() if section.context.route == route)
        if self._routes[route].surveys and not is_seen and self._table.surveys[route] < tuning.MEASUREMENTS:
            return 0
        return spent(self._scene.knowledge, route)

    def _needs_survey(self, route: str) -> bool:
        """The earlier surveys may have failed, or have had another number of nodes."""
        wanted = self._routes[route].surveys
        if wanted and not all(self._visits(route, node) for node in self._members):
            wanted += tuning.MOST_MISSES
        return self._table.surveys.get(route, 0) < wanted

    def _visits(self, route: str, node: str) -> int:
        section = self._table.sections.get(self._context(route, node).name)
        return section.visits if section else 0

    def _due_cells(self) -> list[Entry]:
        """Those of simultaneous runs are left to them, as long as this run has its own."""
        listed = [entry for entry in entries(self._table) if entry.context.route in self._routes]
        tried = {(trial.context, trial.cell) for trial in self._scene.knowledge.learned.table.trials}
        due = [entry for entry in listed if entry.is_due and (entry.context, entry.cell) not in tried]
        due = [entry for entry in due if self._is_playable(entry)]
        own = [entry for entry in due if is_in_lane(entry, self._table.lane)]
        return in_turn(own or due, listed, self._scene.dice.draw)

    def _is_playable(self, entry: Entry) -> bool:
        scene = self._scene
        if entry.context.variant.endswith(THEN_POWER_CUT) and not can_read_and_cut(scene):
            return False
        way = entry.cell.way
        is_allowed = is_live(way) and scene.has(WAYS[way].kind)
        return is_allowed and bool(self._candidates(entry))

    def _candidates(self, entry: Entry) -> list[str]:
        """The nodes at which the cell may strike."""
        if entry.context not in self._in_context:
            wanted = entry.context._replace(variant="")
            self._in_context[entry.context] = [
                one for one in self._members if self._context(wanted.route, one) == wanted
            ]
        nodes = self._in_context[entry.context]
        if not self._scene.offer.names_leader:  # then the nodes may run different programs
            nodes = [node for node in nodes if self._live.names[self._nodes[node]] in entry.row.nodes]
        return nodes

    def _batch(self, due: Sequence[Entry]) -> dict[str, Entry]:
        """Node -> its cell: the first one, and others that can share its episode."""
        first, *others = (entry for entry in due if entry.context == due[0].context)
        if self._routes[first.context.route].chooses_nodes:
            return {_ANY_NODE: first}
        batch = {self._candidates(first)[0]: first}
        if first.context.variant.endswith(THEN_POWER_CUT):
            return batch
        for node in self._members:
            fitting = (one for one in others if one not in batch.values() and node in self._candidates(one))
            if node != LEADER and node not in batch and (companion := next(fitting, None)):
                batch[node] = companion
        return batch

    def _contexts(self, route: str) -> dict[int, Context]:
        return {node: self._context(route, alias) for alias, node in self._nodes.items()}

    def _context(self, route: str, node: str) -> Context:
        offer = self._scene.offer
        if route in self._routes and self._routes[route].chooses_nodes:
            return Context(route)
        leadership = ""
        if offer.names_leader and len(self._nodes) > 1 and routes.depends_on_leadership(route):
            leadership = "leader" if node == LEADER else "follower"
        return Context(route, offer.roles.get(self._live.names[self._nodes[node]], ""), leadership)

    # Writing.

    def _survey(self, route: str) -> Move:
        scene = self._scene
        is_new_stimulus = route in routes.SURVEYED_STIMULI and route not in scene.knowledge.known.observed
        if is_new_stimulus or self._routes[route].chooses_nodes:
            return self._survey_stimulus(route)
        scene.knowledge.add(Memory(table=Table(surveys={route: 1})))
        if routes.is_action(route):
            return self._survey_action(route)
        episode = self._routes[route].build(scene, self._members)
        episode = replace(episode, parts=(SURVEY, route), scenario=TABLE, traits=(Trait.SURVEYS,))
        return Move(episode, Visit(self._contexts(route), [self._nodes[node] for node in self._members]))

    def _survey_stimulus(self, name: str) -> Move:
        """The scenarios learn from it too. Without those that come before it, a restart could pass for a transfer."""
        scene = self._scene.having(Trait.PLAIN, Trait.UNDISTURBED)
        stimuli = stimuli_for(scene)
        untried = (one for one in stimuli[name].after if one in stimuli and not scene.knowledge.tally(one).tries)
        name = next(untried, name)
        if name == TRANSFER and self._table.surveys.get(name):  # the first absence was too short
            scene = scene.having(Trait.SWEPT)
        scene.knowledge.note_scenario(name, Tally(tries=1))
        episode = replace(alone(stimuli[name], scene), scenario=name)
        return Move(episode, self.visit_of(episode))

    def _survey_action(self, route: str) -> Move:
        """It runs on one node, as the scenario of that name does, so that the scenarios learn its sites and cost."""
        knowledge = self._scene.knowledge
        node = min(self._members, key=lambda node: self._visits(route, node))
        nodes = [node] if self._scene.offer.names_leader or route not in knowledge.known.observed else self._members
        episode = self._routes[route].build(self._scene, nodes)
        episode = replace(episode, parts=(SURVEY, route), scenario=TABLE, traits=(Trait.SURVEYS,))
        if route not in knowledge.known.observed:
            knowledge.note_scenario(route, Tally(tries=1))
            opening = replace(episode.opening, subject=node)
            episode = replace(episode, opening=opening, stimulus=route, context=route, scenario=route)
        return Move(episode, Visit(self._contexts(route), [self._nodes[node] for node in nodes]))

    def _strike(self, batch: Mapping[str, Entry]) -> Move:
        nodes, aims = list(batch), list(batch.values())
        context = aims[0].context
        usual_build = build = self._routes[context.route].build
        if context.variant == SMALL_THEN_POWER_CUT:
            build = routes.patient_load
        elif context.route == STEADY and aims[0].misses and SURGE in self._routes:
            build = self._routes[SURGE].build  # a few writes may never need a new block or file
        episode = build(self._scene, nodes)
        if context.route in routes.ON_SUBJECT:
            nodes = [episode.opening.subject]
        wait_ns = episode.opening.strike_ns
        script = Script(self._scene.having(Trait.UNDISTURBED), AIMED)
        script.faults += [self._fault(entry, node, wait_ns) for node, entry in zip(nodes, aims, strict=True)]
        if context.variant.endswith(THEN_POWER_CUT):
            episode = replace(episode, after_first_cell=read_and_cut(self._scene, script.faults[-1]))
        else:
            script.light_writes(LEADER, script.dice.moment_ns, on=FAULT + AIMED, at_ns=wait_ns)
        parts = (TABLE, context._replace(variant="").name)
        faults = (*script.faults, *episode.faults)
        episode = replace(episode, parts=parts, faults=faults, scenario=TABLE, traits=(Trait.FILLS_TABLE,))
        surveyed = [self._nodes[node] for node in nodes if node and build is usual_build]
        if context.route in routes.SURVEYED_STIMULI and not surveyed:
            surveyed = [self._nodes[node] for node in self._members]
        marks = {entry.cell: mark for entry in aims if (mark := _recognizable_mark(entry))}
        return Move(episode, Visit(self._contexts(context.route), surveyed, aims, marks=marks))

    def _fault(self, entry: Entry, node: str, wait_ns: int) -> Fault:
        mark = entry.row.marks.get(entry.context.variant)
        nth = mark.position if mark and not _recognizable_mark(entry) else 1
        who = f"agent {node}" if node else ""
        return aimed(*entry.cell, who, nth, name=AIMED, wait_ns=wait_ns, duration_ns=2 * self._scene.dice.moment_ns)


def _recognizable_mark(entry: Entry) -> Mark | None:
    """The mark of the cell's call, unless only its position can identify that."""
    mark = entry.row.marks.get(entry.context.variant)
    if mark and (mark.previous or (mark.size and not entry.misses)):
        return mark
    return None
