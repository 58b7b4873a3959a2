"""With fixed timeouts, the adaptive mechanisms used to exist too, and were idle. Old planted bugs may still use them."""

from typing import Any

from paxos_impl.timing.adaptive import Adaptive
from paxos_impl.timing.adaptive_client import AdaptiveClient
from paxos_impl.timing.fixed import Fixed, FixedClient, FixedElection, FixedProposals


def adaptive_twin(fixed: Any) -> Any:
    """The adaptive counterpart of a part of the fixed timing. The protocol never calls it."""
    if "twin" not in vars(fixed):
        fixed.twin = _make_twin(fixed)
    return fixed.twin


def _make_twin(fixed: Any) -> Any:
    if isinstance(fixed, Fixed):
        return Adaptive(fixed.process)
    if isinstance(fixed, FixedClient):
        return AdaptiveClient(fixed.config)
    proposer = fixed.proposer
    if isinstance(fixed, FixedElection):
        return adaptive_twin(proposer.timing).election
    if isinstance(fixed, FixedProposals):
        return adaptive_twin(proposer.timing).proposals
    batch_bytes = proposer.requests.batch_bytes
    twin = adaptive_twin(fixed.process.timing).for_proposer(proposer)
    proposer.requests.batch_bytes = batch_bytes
    return twin
