"""Says why a pattern has matched no line, and what to try."""

from difflib import get_close_matches

from harness.programs.consensus.checkers.printed_record import ConsensusRecord, quoted
from harness.text.abridging import shortened
from harness.text.lists import joined

_LINES_SEARCHED = 2000


def no_match(record: ConsensusRecord, pattern_name: str) -> str:
    """Says that a pattern has matched no line, with a hint."""
    return _no_match(record, pattern_name) + buffering_hint(record)


def buffering_hint(record: ConsensusRecord) -> str:
    printers = record.values.known
    silent = [(node, names) for node, names in record.redirected_output.items() if node not in printers]
    if not silent:
        return ""
    node, names = silent[0]
    return (
        f". On {node}, the standard output of {quoted(names[0])} goes to a pipe or a file, so its lines may wait in a "
        "buffer: flush after each, or do not redirect it"
    )


def _no_match(record: ConsensusRecord, pattern_name: str) -> str:
    pattern = getattr(record.declared, pattern_name)
    text = f"no line matched `{pattern_name}`"
    if cut := record.printed(pattern_name):
        line = cut[0].line
        return f"{line.source} printed {quoted(line.text)} without a newline, so it may be incomplete; print one"
    lines = [line for line in record.logs.lines if line.text.strip()]
    if not lines:
        advice = "; check that they flush each line"
        if record.declared.has_load:
            advice = "; check that the submitted values reach them, and that they flush each line"
        if record.redirected_output:
            advice = ""
        return f"{text}: the agents printed nothing, and wrote to no file that log_files names{advice}"
    if pattern_name == "learned" and (learners := _likely_learners(record)):
        if of_learners := [line for line in lines if line.node in learners]:
            lines = of_learners
        else:
            text += f", and {joined(learners)} printed nothing"
    candidates = [shortened(line.text) for line in lines[:_LINES_SEARCHED]]
    [closest] = get_close_matches(pattern, candidates, n=1, cutoff=0)
    text += f"; the most similar line is {quoted(closest)}"
    if pattern_name == "learned" and record.declared.has_load and record.requests:
        value = record.requests[0].value
        echoes = [shortened(line.text) for line in record.logs.lines if value in line.text]
        if echoes and closest not in echoes:  # the program may have rejected the value
            text += f", and the last one with the first submitted value is {quoted(echoes[-1])}"
    return text


def _likely_learners(record: ConsensusRecord) -> list[str]:
    """The nodes' names only word a hint, so a guess from their roles will do."""
    roles = record.declared.learner_roles or ("learner",)
    return [node for node, role in record.declared.roles.items() if role in roles]
