"""Builds an episode from its parts, which the package's docstring introduces.

Given the stimulus "election", it may add a power cut at a sync (the strike), then a fault that makes the cluster depend
on that node (the follow-up), and then slow disks (a background). Each choice takes the least used option, so a campaign
covers the combinations evenly.

``sweeps.py`` instead starts from an untested step, and dictates the stimulus and the strike. Parts influence each other
only through their *traits* (``parts.py``).
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from msgspec.structs import replace as replace_fields

from harness.programs.servers.storm.backgrounds import BACKGROUNDS, CONDITIONS, Background
from harness.programs.servers.storm.episode import BACKGROUND, LOAD, STIMULUS, STRIKE, Aim, Episode
from harness.programs.servers.storm.follow_ups import FOLLOW_UPS, with_follow_up
from harness.programs.servers.storm.scenario import Stimulus
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.script import Script
from harness.programs.servers.storm.strikes import STRIKES, Strike, strike_at
from nemesis.search_memory.kinds import ACTION, CRASHES, ERRORS, FAVOURED_KINDS, OUTAGES, STALL
from nemesis.search_memory.memory import EFFECTIVE
from nemesis.search_memory.parts import Part, Trait, class_of
from nemesis.search_memory.tuning import BRIEF, SOMETIMES

_MAIN_KINDS = (*OUTAGES, *ERRORS, STALL, ACTION, "delay")
_MINOR_KIND = "minor kind"


def compose(stimulus: Stimulus, scene: Scene) -> Episode:
    """The stimulus with any other parts. It is played alone until its sites and its length are known."""
    if Trait.SELF_CONTAINED in stimulus.traits:
        return alone(stimulus, scene)
    is_climbing = stimulus.ladder and scene.has("surge") and stimulus.ladder.is_climbing(scene.knowledge)
    if stimulus.name not in scene.knowledge.known.observed or is_climbing:
        return alone(stimulus, scene.having(Trait.UNDISTURBED))
    if Trait.PLAIN in scene.traits and Trait.INTRICATE in stimulus.traits:
        return alone(stimulus, scene)
    return with_strike(stimulus, scene, STRIKES)


def scene_of(stimulus: Stimulus, scene: Scene) -> Scene:
    return replace(scene, stimulus=stimulus.name).having(*stimulus.traits)


def single(scene: Scene, kind: str, window_ns: int) -> Episode:
    """An episode that has one fault of this kind, and nothing else."""
    script = Script(scene, STRIKE)
    opening = script.opening(window_ns=window_ns)
    hit = strike_at(script, Aim(kind, opening), ())
    return Episode((f"single {kind}",), opening, tuple(script.faults), hit=hit)


class Outline:
    """The parts that have been chosen for an episode so far. ``scene`` has their traits."""

    def __init__(self, scene: Scene) -> None:
        self.scene = scene
        self.names: list[str] = []

    def take(self, name: str, *traits: Trait) -> None:
        self.scene = self.scene.having(*traits)
        if name:  # "" names the option of having no such part
            self.names.append(name)

    def choose[AnyPart: Part[Any]](self, decision: str, parts: Mapping[str, AnyPart]) -> AnyPart:
        """Choices are counted separately for each set of traits that changes the options."""
        scene = self.scene
        relevant = scene.traits & {trait for part in parts.values() for trait in (*part.suits, *part.unless)}
        favoured = [name for name, part in parts.items() if part.is_favoured(scene.traits)]
        name = scene.choose(", ".join([decision, *sorted(relevant)]), scene.possible(parts), favoured)
        self.take(name, *parts[name].traits)
        return parts[name]

    def choose_kind(self, among: tuple[str, ...]) -> str:
        """Choose the fault kind of the strike; among all enabled kinds if ``among`` is empty."""
        kind = _choose_kind(self.scene, among)
        self.take(f"{kind} strike", class_of(kind))
        return kind


def _choose_kind(scene: Scene, among: tuple[str, ...]) -> str:
    """The many minor kinds are one option, or they would get most strikes. But each should soon have struck once."""
    knowledge, dice = scene.knowledge, scene.dice
    kinds = [kind for kind in scene.kinds if not among or kind in among]
    if not scene.extra_actions():
        kinds = [kind for kind in kinds if kind != ACTION] or kinds
    minor = [kind for kind in kinds if kind not in _MAIN_KINDS]
    has_untried = not all(knowledge.times_chosen(_MINOR_KIND, kind) for kind in minor)
    if not (has_untried and dice.chance(SOMETIMES)):
        options = [_MINOR_KIND if kind in minor else kind for kind in kinds]
        option = knowledge.choose(" ".join(["kind", *among]), options, dice.draw, FAVOURED_KINDS)
        if option != _MINOR_KIND:
            return option
    return knowledge.choose(_MINOR_KIND, minor, dice.draw)


def alone(stimulus: Stimulus, scene: Scene) -> Episode:
    """Other faults would hide some of its sites, or its effect."""
    scene = scene_of(stimulus, scene).having(Trait.UNSTRUCK)
    script = Script(scene, STIMULUS)
    opening = stimulus.build(script)
    name = scene.stimulus
    return Episode(
        parts=(name,),
        opening=opening,
        faults=tuple(script.faults),
        after_recovery=opening.afterwards,
        traits=tuple(sorted(scene.traits)),
        stimulus=name,
        context=name,
    )


def with_strike(stimulus: Stimulus, scene: Scene, strikes: Mapping[str, Strike], then: Trait | None = None) -> Episode:
    """``then``: a trait that the follow-up must have.

    All parts are chosen before any is built, so that each can react to the traits of the others.
    """
    outline = Outline(scene_of(stimulus, scene))
    strike = outline.choose("strike", strikes)
    kind, follow_up = "", None
    if Trait.UNSTRUCK not in strike.traits:
        kind = outline.choose_kind(strike.needs)
        wanted = then or _first_follow_up_trait(outline.scene, kind)
        follow_ups = {name: part for name, part in FOLLOW_UPS.items() if not wanted or wanted in part.traits}
        follow_up = outline.choose(f"follow-up that {wanted}" if wanted else "follow-up", follow_ups)
    backgrounds = _choose_backgrounds(outline)

    scene = outline.scene
    stimulus_script = Script(scene, STIMULUS)
    opening = stimulus.build(stimulus_script)
    background_script = Script(scene, BACKGROUND)
    for background in backgrounds:
        background.build(background_script, opening)
    context = _context(outline, background_script)
    strike_script = Script(scene, STRIKE)
    hit = strike.build(strike_script, Aim(kind, opening, context))
    episode = Episode(
        parts=(scene.stimulus, *outline.names),
        opening=opening,
        faults=(*stimulus_script.faults, *background_script.faults, *strike_script.faults),
        hit=hit,
        traits=tuple(sorted(scene.traits)),
        stimulus=scene.stimulus,
        context=context,
    )
    if follow_up:
        episode = with_follow_up(episode, scene, follow_up, hit)
    return _with_probe(episode, scene)


def _first_follow_up_trait(scene: Scene, kind: str) -> Trait | None:
    """A disk error may leave a node hung, which any restart cures. So the first of each kind is checked at once.

    A strike that no operation has run into does not count.
    """
    is_first_error = kind in ERRORS and not scene.knowledge.count(EFFECTIVE + kind)
    return Trait.CHECKS_FIRST if is_first_error else None


def _with_probe(episode: Episode, scene: Scene) -> Episode:
    """If a leader may be replaced while it is up, send requests to every node then.

    They show whether it still serves.
    """
    event = scene.election()
    outlasts_election = any(
        fault.kind in OUTAGES and fault.kind not in CRASHES and fault.linger_ns for fault in episode.faults
    )
    has_probe = any(fault.name == LOAD and fault.trigger for fault in episode.faults)
    if event is None or has_probe or not outlasts_election:
        return episode
    script = Script(scene, LOAD)
    script.probe_all(scene.dice.moment_ns + scene.dice.time(BRIEF), on=event)
    return replace_fields(episode, faults=(*episode.faults, *script.faults))


def _choose_backgrounds(outline: Outline) -> list[Background]:
    backgrounds = [outline.choose("background", BACKGROUNDS)]
    if Trait.PLAIN not in outline.scene.traits and outline.scene.possible(CONDITIONS):
        backgrounds.append(outline.choose("condition", CONDITIONS))
    return backgrounds


def _context(outline: Outline, background: Script) -> str:
    """Sites that a background or its operator action causes must not be attributed to the stimulus alone."""
    disruptive = [name for name in outline.names if name in BACKGROUNDS]
    actions = [str(fault.params["name"]) for fault in background.faults if fault.kind == ACTION]
    return " with ".join([outline.scene.stimulus, *disruptive, *actions])
