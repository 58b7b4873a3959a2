"""Writes the episodes that fill the table: surveys of the routes, single cells, and at last pairs of cells."""

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from nemesis.aim import FILE_WAYS, WAYS, Cell, aimed
from nemesis.aliases import LEADER
from nemesis.call_marks import Mark
from nemesis.damage import may_reorder
from nemesis.disk_risks import RENAME_UNSYNCED, risk_of
from nemesis.draws import between
from nemesis.faults import Fault
from nemesis.plan import SECOND
from nemesis.storm import tuning
from nemesis.storm.episode import AIMED, FOLLOW_UP, Episode
from nemesis.storm.kinds import CRASHES
from nemesis.storm.live_plan import LivePlan
from nemesis.storm.memory import STEADY, SURGE, Memory, Tally
from nemesis.storm.offer import Offer
from nemesis.storm.parts import Trait
from nemesis.storm.scene import Scene
from nemesis.storm.script import Script, group
from nemesis.storm.selection import episode_of, scenarios_for
from nemesis.storm.table import routes
from nemesis.storm.table.cells import ANY_CALL, FIRST_REQUESTS, START, Entry, State, entries, needs_growth
from nemesis.storm.table.counts import NEXT_TIME, THEN_POWER_CUT, Context, Counts, Row, Section, Table
from nemesis.storm.table.order import Order, reorders, tests_barrier
from nemesis.storm.table.read_back import read_and_cut, reads_back
from nemesis.storm.table.tracker import Visit
from nemesis.triggers import FAULT

TABLE = "table"
PAIRS = "pairs"
"""These two take the place of a scenario's name."""
SURVEY = "survey"
CELLS_PER_TRANSFER = 4
FIRST_CALLS = 3
"""A single fault hits one of the first calls of its step, or a marked one. A pair hits any."""
FURTHER_CUTS = (5, 7, 9, 11)
"""Most orders of a commit's writes are harmless, so these calls get a power cut too."""
_BEGIN_WITH_RESTART = (START, FIRST_REQUESTS)
_ANY_NODE = ""
_CUT_AFTER = "cut after: "
"""The prefix of keys in ``Memory.tried``."""


class Move(NamedTuple):
    episode: Episode
    visit: Visit
    sequel: tuple[int | None, Entry] | None = None
    """The cell for which this move prepares, and its node unless the route chooses that."""


def allowed_ways(offer: Offer, kinds: Collection[str]) -> list[str]:
    """Garbled data is left out, because a correct node may refuse it."""
    modes = (None, "lost", "torn", *offer.reordering_modes)
    ways = WAYS if offer.trust else FILE_WAYS
    return [name for name, way in ways.items() if way.kind in kinds and way.params.get("unsynced") in modes]


class Filler:
    """Serves for one episode. ``pending``: the nodes that must restart, to complete the checks of earlier cells."""

    def __init__(self, live: LivePlan, scene: Scene, pending: Sequence[int]) -> None:
        self._live = live
        self._scene = scene
        self._table = scene.knowledge.known.table
        self._routes = routes.routes_for(scene)
        self._nodes = {alias: live.node_of(alias, live.next_start_ns()) for alias in scene.cluster.nodes}
        self._pending = [alias for alias, node in self._nodes.items() if node in pending]
        self._in_context: dict[Context, list[str]] = {}
        running = {view.id for view in live.backend.agents() if view.up}
        running -= live.verification.removed.current().keys()  # no verification would cover those
        # The leader comes last, because a fault there costs an election.
        self._members = [alias for alias in (*scene.cluster.followers, LEADER) if self._nodes[alias] in running]

    def next_single(self) -> Move | None:
        """None if this run can add nothing to the table of single faults."""
        if not self._members:
            return None
        knowledge = self._scene.knowledge
        surveyed = [name for name, route in self._routes.items() if route.surveys]
        knowledge.add(Memory(table=Table(surveys=dict.fromkeys(surveyed, 0))))
        listed = entries(self._table)
        tried = {(trial.context, trial.cell) for trial in knowledge.learned.table.trials}
        due = [entry for entry in listed if entry.is_due and (entry.context, entry.cell) not in tried]
        order = Order(listed, self._costs(), self._scene)
        due = [entry for entry in due if self._is_playable(entry)]
        # A kind that this run avoids because of a finding comes last. The table cannot be completed without it.
        due = order.sorted([entry for entry in due if self._has_kinds(entry)] or due)
        full_disks = [entry for entry in due if entry.misses and needs_growth(entry.cell.way)]
        if full_disks and not tried:  # a store that reuses its space may grow only while it is new
            return self._fill(self._batch(full_disks))
        due = [entry for entry in due if entry not in full_disks or entry.misses < tuning.TRIES - 1]
        survey_ranks = self._survey_ranks()
        route = min(survey_ranks, key=survey_ranks.__getitem__, default="")
        if route and (not due or survey_ranks[route] <= order.rank(due[0])):
            return self.restart() if self._pending and route not in _BEGIN_WITH_RESTART else self._survey(route)
        if not due:
            return None
        batch = self._batch(due)
        if self._restarts_pending_nodes(batch):
            return self._fill(batch)
        restarting = [entry for entry in due if entry.context.route in _BEGIN_WITH_RESTART]
        return self._fill(self._batch(restarting)) if restarting else self.restart()

    def next_pair(self) -> Move | None:
        """A second fault hits the recovery from a crash, or the work that goes on after an error."""
        dice = self._scene.dice
        passed = [one for one in entries(self._table) if one.state == State.PASSED and self._is_playable(one)]
        passed = [one for one in passed if not (one.context.causes or one.context.variant) and self._has_kinds(one)]
        firsts = [one for one in passed if not self._routes[one.context.route].chooses_nodes]
        if not firsts:
            return None
        route = self._scene.choose("route of a pair", {one.context.route: tuning.NORMAL for one in firsts})
        first = dice.pick([one for one in firsts if one.context.route == route])
        node = dice.pick(self._candidates(first))
        if WAYS[first.cell.way].kind in CRASHES:
            seconds = [one for one in passed if one.context.route == START]
        else:
            seconds = [one for one in passed if one.context.route in (route, STEADY)]
        second = dice.pick([one for one in seconds if node in self._candidates(one)] or [first])
        episode, visit, _ = self._strike([(node, first)], PAIRS)
        visit.aims.append(second)
        later = self._fault(second.cell, node, self._occurrence(second, PAIRS), wait_ns=0)
        return Move(replace(episode, after_first_cell=(later,)), visit)

    def sequel(self, node: int | None, entry: Entry) -> Move | None:
        """None if the route is no longer possible."""
        if entry.context.route not in self._routes:
            return None
        alias = next((alias for alias, number in self._nodes.items() if number == node), _ANY_NODE)
        return self._strike([(alias, entry)])

    def restart(self) -> Move:
        script = Script(self._scene, FOLLOW_UP)
        routes.restart(script, self._pending)
        episode = Episode(("restart after cells",), script.opening(grace_ns=0), tuple(script.faults), scenario=TABLE)
        return Move(episode, Visit(self._contexts(START)))

    def power_cut(self) -> Move | None:
        """All nodes lose power after a rename of unsynced data, or peers would hide the loss.

        A cut at the rename mostly undoes it. The harm comes when later syncs have made the new name durable.
        """
        knowledge = self._scene.knowledge
        renames = [site for site in knowledge.learned.reached if risk_of(site) == RENAME_UNSYNCED]
        untested = [site for site in renames if knowledge.count(_CUT_AFTER + site) < tuning.MEASUREMENTS]
        untested = [site for site in untested if _CUT_AFTER + site not in knowledge.learned.tried]
        if not untested or not self._members or not self._scene.has("power"):
            return None
        for site in untested:
            knowledge.note(_CUT_AFTER + site)
        script = Script(self._scene, FOLLOW_UP)
        script.add("power", group(self._members), tuning.DOWN_NS, params={"unsynced": "lost"})
        episode = Episode(("cut after a rename",), script.opening(grace_ns=0), tuple(script.faults), scenario=TABLE)
        return Move(episode, Visit(self._contexts(START)))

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

    def _costs(self) -> dict[str, float]:
        """A route that begins with a restart costs more, unless one is due anyway."""
        factor = tuning.NORMAL if self._pending else tuning.CENTRAL
        costs = {name: route.cost for name, route in self._routes.items()}
        return costs | dict.fromkeys(_BEGIN_WITH_RESTART, factor)

    def _restarts_pending_nodes(self, batch: Sequence[tuple[str, Entry]]) -> bool:
        """The restart must come before work such as a checkpoint, which may repair the files."""
        route = batch[0][1].context.route
        crashed = {node for node, entry in batch if route == STEADY and WAYS[entry.cell.way].kind in CRASHES}
        return route in _BEGIN_WITH_RESTART or crashed.issuperset(self._pending)

    def _survey_ranks(self) -> Mapping[str, float]:
        """The routes that need a survey, on the scale of ``Order.rank``."""
        ranks = {}
        for name, route in self._routes.items():
            done = self._table.surveys.get(name, 0)
            if name == STEADY and done < tuning.TRIES and self._is_unvisited(name):  # the order of cells depends on it
                ranks[name] = 0.0
            elif done < route.surveys:
                ranks[name] = 2 * (route.cost - 1 + done) + self._survey_delay(name, done)
            elif route.surveys and done < 2 * tuning.TRIES and not route.chooses_nodes and self._is_unvisited(name):
                ranks[name] = route.cost + done
        return ranks

    def _survey_delay(self, route: str, done: int) -> float:
        """A cluster's episodes are costly, so it gets the best cells of one route before the survey of the next."""
        if len(self._nodes) == 1:
            return 0
        if done:
            return tuning.CENTRAL
        if routes.is_action(route):
            surveyed = [name for name, times in self._table.surveys.items() if times and routes.is_action(name)]
            return 1.5 * len(surveyed)
        return tuning.MORE

    def _is_unvisited(self, route: str) -> bool:
        """The earlier surveys may have failed, or have had another number of nodes."""
        sections = (self._table.sections.get(self._context(route, node).name) for node in self._members)
        return not all(section and section.visits for section in sections)

    def _is_playable(self, entry: Entry) -> bool:
        if entry.context.variant == THEN_POWER_CUT and not reads_back(self._scene):
            return False
        has_causes = all(cause.way in self._table.ways for cause in entry.context.causes)
        return has_causes and entry.context.route in self._routes and bool(self._candidates(entry))

    def _has_kinds(self, entry: Entry) -> bool:
        if entry.context.variant == THEN_POWER_CUT and not self._scene.has("power"):
            return False
        return all(WAYS[cell.way].kind in self._scene.kinds for cell in (*entry.context.causes, entry.cell))

    def _candidates(self, entry: Entry) -> list[str]:
        """The nodes at which the cell may strike."""
        if entry.context not in self._in_context:
            wanted = entry.context._replace(causes=(), variant="")
            self._in_context[entry.context] = [
                one for one in self._members if self._context(wanted.route, one) == wanted
            ]
        nodes = self._in_context[entry.context]
        if not self._scene.offer.names_leader:  # then the nodes may run different programs
            nodes = [node for node in nodes if self._live.names[self._nodes[node]] in entry.row.nodes]
        if reorders(entry.cell.way):
            at_risk = self._live.nodes.damaged | self._live.nodes.reordered
            sizes = (len(self._nodes), len(self._scene.cluster.members))
            nodes = [node for node in nodes if may_reorder([self._nodes[node]], at_risk, *sizes)]
        return sorted(nodes, key=lambda node: node not in self._pending)

    def _batch(self, due: Sequence[Entry]) -> list[tuple[str, Entry]]:
        """The first cell, and others that can share its episode, each with its node."""
        first = due[0]
        route = first.context.route
        others = [one for one in due[1:] if one.context == first.context and not reorders(one.cell.way)]
        if route in routes.ON_SUBJECT and not first.context.causes:
            by_step = {first.cell.step: first}
            for entry in others:
                by_step.setdefault(entry.cell.step, entry)
            return [(_ANY_NODE, entry) for entry in by_step.values()][:CELLS_PER_TRANSFER]
        if self._routes[route].chooses_nodes:
            return [(_ANY_NODE, first)]
        batch = {self._candidates(first)[0]: first}
        if first.context.variant in (NEXT_TIME, THEN_POWER_CUT):
            return list(batch.items())
        for node in self._members:
            fitting = (one for one in others if one not in batch.values() and node in self._candidates(one))
            if node != LEADER and node not in batch and (companion := next(fitting, None)):
                batch[node] = companion
        return list(batch.items())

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
        if route in routes.SURVEYED_STIMULI and route not in scene.knowledge.known.observed:
            episode = episode_of(scenarios_for(scene)[route], scene)  # the scenarios learn from it too
            return Move(episode, self.visit_of(episode))
        scene.knowledge.add(Memory(table=Table(surveys={route: 1})))
        if routes.is_action(route):
            return self._survey_action(route)
        episode = self._routes[route].build(scene, self._members)
        nodes = [episode.opening.subject] if route in routes.ON_SUBJECT else self._members
        episode = replace(episode, parts=(SURVEY, route), scenario=TABLE, traits=(Trait.SURVEYS,))
        return Move(episode, Visit(self._contexts(route), [self._nodes[node] for node in nodes]))

    def _survey_action(self, route: str) -> Move:
        """It runs on one node, as the scenario of that name does, so that the scenarios learn its sites and cost."""
        knowledge = self._scene.knowledge

        def visits(node: str) -> int:
            section = self._table.sections.get(self._context(route, node).name)
            return section.visits if section else 0

        node = min(self._members, key=visits)
        nodes = [node] if self._scene.offer.names_leader or route not in knowledge.known.observed else self._members
        episode = self._routes[route].build(self._scene, nodes)
        episode = replace(episode, parts=(SURVEY, route), scenario=TABLE, traits=(Trait.SURVEYS,))
        if route not in knowledge.known.observed:
            knowledge.note_scenario(route, Tally(tries=1))
            opening = replace(episode.opening, subject=node)
            episode = replace(episode, opening=opening, stimulus=route, context=route, scenario=route)
        return Move(episode, Visit(self._contexts(route), [self._nodes[node] for node in nodes]))

    def _fill(self, batch: Sequence[tuple[str, Entry]]) -> Move:
        """Strike the cells, or first repeat the episode that has led to their step."""
        node, entry = batch[0]
        if entry.context.variant != NEXT_TIME:
            return self._strike(batch)
        (cause,) = entry.context.causes
        section = Section(entry.context._replace(causes=(), variant=""), rows={cause.step: Row()})
        episode, _, _ = self._strike([(node, Entry(section, cause, Counts(seen=1)))])
        return Move(episode, Visit({}), sequel=(self._nodes.get(node), entry))

    def _strike(self, batch: Sequence[tuple[str, Entry]], scenario: str = TABLE) -> Move:
        context = batch[0][1].context
        nodes = [node for node, _ in batch]
        # A few writes may never need a new block or file.
        needs_surge = context.route == STEADY and batch[0][1].misses > 0 and SURGE in self._routes
        route = self._routes[SURGE if needs_surge else context.route]
        episode = route.build(self._scene, list(dict.fromkeys([*nodes, *self._pending])))
        if context.route in routes.ON_SUBJECT:
            nodes = [episode.opening.subject] * len(batch)
        wait_ns = episode.opening.strike_ns
        script = Script(self._scene.having(Trait.UNDISTURBED), AIMED)
        causes = () if context.variant == NEXT_TIME else context.causes
        for node, (_, entry) in zip(nodes, batch, strict=True):
            script.faults += [self._fault(cause, node, 1, wait_ns) for cause in causes]
            script.faults.append(self._fault(entry.cell, node, self._occurrence(entry, scenario), wait_ns))
            if tests_barrier(entry) and scenario == TABLE:
                script.faults += [self._fault(entry.cell, node, nth, wait_ns) for nth in FURTHER_CUTS]
                script.light_writes(LEADER, SECOND)
        if context.variant == THEN_POWER_CUT:
            episode = replace(episode, after_first_cell=read_and_cut(self._scene, script.faults[-1]))
        elif any(fault.kind not in CRASHES for fault in script.faults):
            script.light_writes(LEADER, script.dice.moment_ns, on=FAULT + AIMED, at_ns=wait_ns)
        parts = (scenario, context._replace(causes=(), variant="").name)
        faults = (*script.faults, *episode.faults)
        episode = replace(episode, parts=parts, faults=faults, scenario=scenario, traits=(Trait.FILLS_TABLE,))
        surveyed = [self._nodes[node] for node in nodes if node and not needs_surge]
        if context.route in routes.SURVEYED_STIMULI and not surveyed:
            surveyed = [self._nodes[node] for node in self._members]
        aims = [entry for _, entry in batch]
        marks = {entry.cell: mark for entry in aims if (mark := _recognizable_mark(entry))}
        visit = Visit(self._contexts(context.route), surveyed, aims, is_pair=scenario == PAIRS, marks=marks)
        return Move(episode, visit)

    def _occurrence(self, entry: Entry, scenario: str) -> int:
        calls = entry.counts.calls // entry.counts.seen
        if scenario == PAIRS:
            return between(self._scene.dice.draw, 1, min(calls, tuning.LATEST_OCCURRENCE))
        if entry.cell.way == ANY_CALL:
            mark = entry.row.marks.get(entry.context.variant)
            return mark.position if mark and not _recognizable_mark(entry) else 1
        if entry.misses or not entry.is_usual or entry.context.route in _BEGIN_WITH_RESTART:
            return 1
        if entry.context.route in routes.SURVEYED_STIMULI and calls <= 2 * FIRST_CALLS:  # each may cost many writes
            return 1
        return between(self._scene.dice.draw, 1, min(calls, FIRST_CALLS))

    def _fault(self, cell: Cell, node: str, nth: int, wait_ns: int) -> Fault:
        length_ns = tuning.DOWN_NS if WAYS[cell.way].kind in CRASHES else 2 * self._scene.dice.moment_ns
        who = f"agent {node}" if node else ""
        return aimed(cell.step, cell.way, who, nth, name=AIMED, wait_ns=wait_ns, duration_ns=length_ns)


def _recognizable_mark(entry: Entry) -> Mark | None:
    """The mark of the cell's call, unless only its position can identify that."""
    mark = entry.row.marks.get(entry.context.variant)
    if mark and (mark.previous or (mark.size and not entry.misses)):
        return mark
    return None
