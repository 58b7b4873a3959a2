"""Walks back from the printed lines of a violation, through the messages of the disputed instance.

What an agent prints or sends rests on its *grounds*: the messages that it has read since it last acted in the instance.
For a proposal these are the promises, whether or not the proposer has heeded them.
"""

import math
import re
from collections import defaultdict, deque
from functools import cached_property

from harness.failures.explaining.disputes.conversation import REACTION_NS, Agent, Conversation, Delivery, Statement
from harness.failures.explaining.disputes.dispute import Dispute, Print
from harness.failures.explaining.disputes.instance_field import instances_of
from harness.failures.explaining.evidence import CLIENTS
from harness.failures.explaining.payloads import Payloads

MAX_DELIVERIES = 28
MAX_GROUNDS = 7
MAX_STEPS = 5
"""From a decision back to its votes, their proposal, its promises and their request."""
STEPS_OF_PHASE_ONE = 2
SEARCHED_DELIVERIES = 2000


class Causes:
    def __init__(self, dispute: Dispute, conversation: Conversation, payloads: Payloads) -> None:
        self._dispute = dispute
        self._conversation = conversation
        self._payloads = payloads
        between_agents = [one for one in conversation.statements if one.sender.node != CLIENTS]
        self._instances: dict[Statement, str] = {}
        if dispute.record.declared.single_decree:
            self._instances = dict.fromkeys(between_agents, dispute.instance)
        elif dispute.record.has_numbered_instances:
            self._instances = instances_of(conversation, dispute.all_prints, payloads)
        self.statements = [one for one in between_agents if self._instances.get(one) == dispute.instance]
        """Those that name the instance."""
        self._actions_ns = self._times_by_agent(self.statements, dispute.prints)
        self._all_actions_ns = self._times_by_agent(between_agents, dispute.all_prints)

    def values_in(self, statement: Statement) -> list[str]:
        """The instance's printed values that the message contains."""
        text = self._payloads.unfolded(statement.message)
        items_of = self._dispute.record.items_of
        return [
            value
            for value in self._dispute.values
            if all(re.search(rf"(?<!\w){re.escape(item)}(?!\w)", text) for item in items_of(value) or [value])
        ]

    def trigger_of(self, one: Print) -> Delivery | None:
        return self._conversation.trigger(self._conversation.printer_of(one), one.step.time_ns)

    def grounds_of(self, statement: Statement) -> list[Delivery]:
        """A reply rests on its request alone. Before a proposal, even a message of another kind may be a promise."""
        grounds = self._grounds(statement.sender, statement.time_ns)
        if not grounds or statement in self.all_proposals:
            return grounds
        latest = grounds[0].statement
        is_reply = statement.addressees == [latest.sender] or latest in self.all_proposals
        return grounds[:1] if is_reply else [one for one in grounds if self._is_like(one.statement, latest)]

    def _grounds(self, agent: Agent, time_ns: int) -> list[Delivery]:
        """The latest comes first."""
        received = self._conversation.received(agent, time_ns, SEARCHED_DELIVERIES)
        received = [one for one in received if one.statement.sender.node != CLIENTS]
        concerning = [one for one in received if self._instances.get(one.statement) == self._dispute.instance]
        if concerning:
            return _since_last_action(concerning, self._actions_ns[agent])
        # Some messages name no instance, such as one promise for all of them.
        trigger = self._conversation.trigger(agent, time_ns)
        if trigger is None or (self.statements and trigger.statement in self._instances):
            return []
        alike = [one for one in received if self._is_like(one.statement, trigger.statement)]
        return _since_last_action(alike, self._all_actions_ns[agent])

    def _times_by_agent(self, statements: list[Statement], prints: list[Print]) -> defaultdict[Agent, list[int]]:
        times_ns: defaultdict[Agent, list[int]] = defaultdict(list)
        for statement in statements:
            times_ns[statement.sender].append(statement.time_ns)
        for one in prints:
            times_ns[self._conversation.printer_of(one)].append(one.step.time_ns)
        return times_ns

    def _is_like(self, one: Statement, other: Statement) -> bool:
        return self._payloads.kind(one.message) == self._payloads.kind(other.message)

    @cached_property
    def all_proposals(self) -> list[Statement]:
        """The first broadcast of each value, and the later messages like it."""
        found = set()
        for value in self._dispute.values:
            with_value = [one for one in self.statements if value in self.values_in(one)]
            if not with_value:
                continue
            first = next((one for one in with_value if len(one.copies) > 1), with_value[0])
            replies = [one for one in with_value if one.sender in first.addressees and len(one.copies) == 1]
            found |= {first, *(one for one in with_value if self._is_like(one, first) and one not in replies)}
        return sorted(found, key=lambda one: one.time_ns)

    @cached_property
    def proposals(self) -> list[Statement]:
        """For each value of the violation: the last proposal that has led to it, or else its first one."""
        reached = {delivery.statement for delivery in self._walk([])}
        chosen = set()
        for value in {one.step.value for one in self._dispute.proof}:
            own = [one for one in self.all_proposals if value in self.values_in(one)]
            chosen.update([one for one in own if one in reached][-1:] or own[:1])
        return sorted(chosen, key=lambda one: one.time_ns)

    @cached_property
    def deliveries(self) -> set[Delivery]:
        """Those to show. The grounds of the proposals are always among them."""
        promises = [delivery for proposal in self.proposals for delivery in self.grounds_of(proposal)]
        return {*promises, *self._walk(promises)[:MAX_DELIVERIES]}

    def _walk(self, promises: list[Delivery]) -> list[Delivery]:
        """The nearest causes come first."""
        queue: deque[tuple[Delivery, int]] = deque()
        for one in self._dispute.proof:
            queue += [(delivery, MAX_STEPS) for delivery in self._grounds_of_print(one)]
        queue += [(delivery, STEPS_OF_PHASE_ONE) for delivery in promises]
        found: dict[Delivery, None] = {}
        while queue:
            delivery, steps_left = queue.popleft()
            if delivery in found or not steps_left:
                continue
            found[delivery] = None
            statement = self._first_telling(delivery.statement)
            if statement in self.all_proposals:
                steps_left = 1 + STEPS_OF_PHASE_ONE
            if self._is_reaction(statement) or self.values_in(statement):
                queue += [(ground, steps_left - 1) for ground in self.grounds_of(statement)]
        return list(found)

    def _is_reaction(self, statement: Statement) -> bool:
        """Within one program, a fault may hold the sender between its grounds and its message."""
        grounds = self.grounds_of(statement)
        return bool(grounds) and (self._dispute.is_one_program or statement.time_ns - grounds[0].time_ns <= REACTION_NS)

    def _grounds_of_print(self, one: Print) -> list[Delivery]:
        trigger = self.trigger_of(one)
        if trigger and one.verb != "learned":
            return [trigger]
        grounds = self._grounds(self._conversation.printer_of(one), one.step.time_ns)
        if trigger and trigger not in grounds and (not grounds or one.step.value in self.values_in(trigger.statement)):
            return [trigger]
        return grounds

    def _first_telling(self, statement: Statement) -> Statement:
        """A message that helps a learner catch up repeats what its sender has known since an earlier one."""
        values = self.values_in(statement)
        is_new = statement in self.statements and self._is_reaction(statement)
        if not values or is_new or statement in self.all_proposals:
            return statement
        earlier = (one for one in self.statements if one.sender == statement.sender and one.time_ns < statement.time_ns)
        alike = (one for one in earlier if self._is_like(one, statement) and set(values) & set(self.values_in(one)))
        return next(alike, statement)


def _since_last_action(deliveries: list[Delivery], actions_ns: list[int]) -> list[Delivery]:
    """Of these messages, the latest first: those that the agent has collected without acting in between."""
    earlier_ns = [acted_ns for acted_ns in actions_ns if deliveries and acted_ns < deliveries[0].time_ns]
    since_ns = max(earlier_ns, default=-math.inf)
    return [one for one in deliveries if one.time_ns > since_ns][:MAX_GROUNDS]
