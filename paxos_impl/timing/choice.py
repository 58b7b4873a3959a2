"""Selects the timing of an agent or a client."""

from paxos_impl.runtime.config import ClientConfig
from paxos_impl.timing.adaptive import Adaptive
from paxos_impl.timing.adaptive_client import AdaptiveClient
from paxos_impl.timing.fixed import Fixed, FixedClient
from paxos_impl.timing.interface import ClientTiming, Timing
from paxos_impl.timing.views import ProcessView


def timing_for(process: ProcessView) -> Timing:
    return Adaptive(process) if process.config.adaptive else Fixed(process)


def client_timing_for(config: ClientConfig) -> ClientTiming:
    return AdaptiveClient(config) if config.adaptive else FixedClient(config)
