"""Names the processes of a program that starts all its agents itself."""

from collections import Counter, defaultdict

from harness.failures.explaining.disputes.causes import Causes
from harness.failures.explaining.disputes.conversation import Agent, Conversation
from harness.failures.explaining.disputes.dispute import Dispute
from harness.failures.explaining.disputes.instance_field import FieldPath, fields_of
from harness.failures.explaining.payloads import QUOTED_CHARACTERS, Payloads

MAX_SIGNATURE = 12
_Field = tuple[FieldPath, str]


class AgentNames:
    """A process that prints has the name that the checks give it. The others are named by what they send."""

    def __init__(self, dispute: Dispute, conversation: Conversation, causes: Causes, payloads: Payloads) -> None:
        self._printed: defaultdict[Agent, set[str]] = defaultdict(set)
        for one in dispute.all_prints:
            self._printed[conversation.printer_of(one)].add(one.step.agent)
        self._signatures = _signatures(conversation, payloads) if dispute.is_one_program else {}
        broadcasts = [one for one in causes.all_proposals if len(one.addressees) > 1]
        self._roles = {agent: "acceptor" for proposal in broadcasts for agent in proposal.addressees}
        self._roles |= {proposal.sender: "proposer" for proposal in causes.all_proposals}
        self.has_guessed = False

    def __getitem__(self, agent: Agent) -> str:
        if not agent.pid:
            return agent.node
        printed = self._printed[agent] - {agent.node}
        if len(printed) == 1:
            return min(printed)
        self.has_guessed = True
        role = self._roles.get(agent, "process")
        signature = self._signatures.get(agent, str(agent.pid))
        return signature if role in signature.lower() else f"{role} {signature}"


def _signatures(conversation: Conversation, payloads: Payloads) -> dict[Agent, str]:
    """The words with which the agents sign: the field that is constant for most senders, and differs between them."""
    constant: dict[Agent, set[_Field]] = {}
    for statement in conversation.statements:
        is_readable = payloads.readable(statement.message, QUOTED_CHARACTERS)
        fields = set(fields_of(statement.message, payloads).items()) if is_readable else set()
        constant[statement.sender] = constant.get(statement.sender, fields) & fields
    senders = Counter(field for fields in constant.values() for field in fields)
    by_path: defaultdict[FieldPath, dict[Agent, str]] = defaultdict(dict)
    for agent, fields in constant.items():
        for path, word in sorted(fields, key=str):
            if senders[path, word] == 1 and len(word) <= MAX_SIGNATURE and payloads.is_public(word):
                by_path[path][agent] = word
    signatures = max(by_path.values(), key=len, default={})
    return signatures if 2 * len(signatures) > len(constant) else {}
