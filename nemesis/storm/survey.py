"""Records which nodes reach which sites (file operations, log lines, source lines) in each context, such as an election."""

from collections.abc import Collection, Mapping
from typing import Protocol, runtime_checkable

from nemesis.port import FaultHost
from nemesis.sites import CODE, LOG, SiteHost
from nemesis.storm.memory import LINES_KNOWN, OTHER, STEADY, Knowledge, Observation


@runtime_checkable
class CodeHost(Protocol):
    def survey_code(self, skip: Collection[str] | None) -> None: ...

    def code_hits(self) -> list[tuple[int, int, str]]: ...


class Survey:
    def __init__(self, backend: FaultHost, knowledge: Knowledge) -> None:
        self._backend = backend
        self._knowledge = knowledge
        self._context = ""
        self._with_lines = False

    def begin(self, context: str, *, lines: bool = True) -> None:
        """Start recording for a context. Each source line costs a breakpoint, so lines are recorded less and less often."""
        backend, memory = self._backend, self._knowledge.known
        if isinstance(backend, SiteHost):
            backend.sites_seen()
        count = memory.observed.get(context, 0)
        self._context, self._with_lines = context, False
        if lines and context and isinstance(backend, CodeHost) and count & (count + 1) == 0:
            known = (
                {*memory.sites.get(STEADY, ()), *memory.sites.get(context, ())} if count or context != STEADY else ()
            )
            backend.survey_code({site for site in known if site.startswith(CODE)})
            self._with_lines = True

    def end(self, roles: Mapping[int, str], *, election: bool = False) -> None:
        """Store the recorded sites. ``roles``: node -> role. ``election``: exactly one undisturbed leader change happened."""
        backend, seen = self._backend, []
        if not self._context:
            return
        if isinstance(backend, SiteHost):
            seen = [Observation(one.site, roles.get(one.node, OTHER), one.times) for one in backend.sites_seen()]
        if election:
            self._knowledge.observe_election([one for one in seen if one.site.startswith(LOG)])
        if self._with_lines and isinstance(backend, CodeHost):
            hits = dict.fromkeys((node, site) for _, node, site in backend.code_hits())
            seen += (Observation(site, roles.get(node, OTHER), 1) for node, site in hits)
            backend.survey_code(None)
            if hits:
                self._knowledge.note(LINES_KNOWN)
        self._knowledge.observe(self._context, seen)
        self._context = ""
