"""Find transfers that a bank lost or applied twice. Its total does not show them.

From the first read to a final one, the balances must change by all acknowledged transfers in between, plus some subset
of the *uncertain* ones: those with an unknown outcome, and those that the first or the final read may not reflect. A few
dozen uncertain transfers can explain anything, so shorter periods are checked too (``bank_periods.py``).
"""

from bisect import bisect
from collections import Counter
from collections.abc import Sequence
from itertools import chain, takewhile
from typing import Any, NamedTuple

from harness.checkers.calls import Call
from harness.checkers.case import Case
from harness.checkers.linearizability.history import freeze
from harness.checkers.linearizability.models.bank import balances
from harness.checkers.recording import Recording
from harness.programs.checks.bank_checkpoints import Offsets, Reading, find_proofs
from harness.programs.checks.bank_periods import Disruption, Period, Periods
from harness.programs.checks.transfer_sums import Amounts, Transfer, minus, negated
from harness.record.results import Coverage, Violation
from harness.text.masking import masked
from harness.text.plurals import plural
from nemesis.faults import Trait, kinds_with

UNIT = "acknowledged transfers"
STANDSTILL = 20
"""Unknown outcomes do not cancel this many transfers by chance, with as many reads among them."""
LOSES_PACKETS = kinds_with(Trait.LOSES_PACKETS | Trait.CUTS_OFF_CLIENTS)
MIN_DECLINED = 5
"""So many refusals of transfers without funds show that the bank reports them."""
Balances = dict[str, Any]


class Read(NamedTuple):
    held: Balances
    call: Call


class _Finding(NamedTuple):
    text: str
    proof: tuple[Call, ...]
    is_doubtful: bool = False
    had_funds: bool = False
    """Whether the balances prove that the transfers could not be skipped for lack of funds."""


def disruptions(case: Case) -> list[Disruption]:
    zero_ns = case.started_ns
    return [
        Disruption(zero_ns + fault.start_ns, zero_ns + fault.end_ns, fault.kind in LOSES_PACKETS)
        for fault in Recording(case).faults
    ]


def find_lost(
    calls: Sequence[Call], final: Sequence[Call], faults: Sequence[Disruption] = ()
) -> tuple[list[Violation], Coverage]:
    """Return the violation, if there is one, and the number of transfers whose loss would have shown.

    ``final``: the successful operations since the final reads began.
    """
    attempts = [call for call in calls if call.f == "transfer" and call.type != "fail" and call.result is not False]
    total = sum(call.type == "ok" for call in attempts)
    reads = _reads(calls)
    final_reads = _reads(final)
    if why := _why_unusable(attempts, reads, final_reads):
        return [], Coverage(0, total, UNIT, why=why)

    accounts = list(reads[0].held)
    transfers = [_transfer(call, accounts) for call in attempts]
    whole_run, periods = _periods(reads, final_reads, transfers, faults)
    finding = _standstill(reads, final_reads, transfers) or _mismatch(whole_run, periods, accounts)
    if finding is None:
        return [], _coverage(periods, total)
    if not finding.had_funds and _may_skip_silently(calls, reads, attempts):
        advice = "if the bank skips a transfer for lack of funds, let the client return False or raise Refused"
        return [], Coverage(0, total, UNIT, why=f"{finding.text}; {advice}")
    if finding.is_doubtful:
        doubt = "either a transfer was lost, or older ones with an unknown outcome took effect many seconds late"
        return [], Coverage(0, total, UNIT, why=f"{finding.text}; {doubt}")
    operations = tuple(call.as_dict() for call in finding.proof)
    violation = Violation(
        "durability/lost-transfer", finding.text, finding.proof[-1].ret_ns or 0, operations=operations
    )
    return [violation], Coverage(periods.count_covered(), total, UNIT)


def _mismatch(whole_run: Periods, periods: Periods, accounts: list[str]) -> _Finding | None:
    """The first period whose balances the transfers do not explain."""
    checked = periods if periods.mismatches() else whole_run
    mismatches = checked.mismatches()
    if not mismatches:
        return None
    period = mismatches[0]
    text = _describe(period, checked, accounts)
    if len(mismatches) > 1:
        text += f"; the balances went wrong {len(mismatches)} times in all"
    is_doubtful = len(mismatches) == 1 and checked.is_doubtful(period) and not whole_run.mismatches()
    return _Finding(text, (period.start.call, *_suspects(period, checked), period.end.call), is_doubtful)


def _standstill(reads: list[Read], final_reads: list[Read], transfers: list[Transfer]) -> _Finding | None:
    """A bank that has stopped applying transfers has no checkpoints, but its last reads all equal the final ones."""
    last = final_reads[0]
    if any(read.held != last.held for read in final_reads):
        return None
    earlier = [read for read in reads if read.call.call_ns <= last.call.call_ns]
    *_, first = takewhile(lambda read: read.held == last.held, chain([last], reversed(earlier)))
    ignored = [one for one in transfers if _is_between(one.call, first.call.ret_ns or 0, last.call.call_ns)]
    reads_since = sum(read.call.call_ns > first.call.call_ns for read in earlier)
    net_effects = [sum(amounts) for amounts in zip(*(one.effect for one in ignored), strict=True)]
    if min(len(ignored), reads_since) < STANDSTILL or not any(net_effects):
        return None
    text = f"{len(ignored):,} acknowledged transfers changed no balance: every read returned {last.held}, to the end"
    affordable = sum(last.held[str(one.call.value[0])] >= one.call.value[2] for one in ignored if any(one.effect))
    return _Finding(text, (first.call, ignored[0].call, last.call), had_funds=affordable >= STANDSTILL)


def _why_unusable(attempts: list[Call], reads: list[Read], final_reads: list[Read]) -> str:
    if not all(isinstance(call.value, list | tuple) and len(call.value) == 3 for call in attempts):
        return "a transfer's arguments must be source, target and amount"
    if not final_reads:
        return "no final read returned the balances"
    if any(str(account) not in reads[0].held for call in attempts for account in call.value[:2]):
        return "balances() must name the accounts as transfer() gets them"
    return ""


def _periods(
    reads: list[Read], final_reads: list[Read], transfers: list[Transfer], faults: Sequence[Disruption]
) -> tuple[Periods, Periods]:
    """The run as one period, and as the periods between its checkpoints."""
    first_read = reads[0]
    start_ns = first_read.call.ret_ns or 0
    end_ns = final_reads[0].call.call_ns
    certain = [transfer for transfer in transfers if _is_between(transfer.call, start_ns, end_ns)]
    uncertain = [transfer for transfer in transfers if not _is_between(transfer.call, start_ns, end_ns)]
    final_reads, uncertain = _before_transfers_resume(final_reads, uncertain)
    offsets = Offsets(tuple(first_read.held.values()), certain)

    def reading(read: Read) -> Reading:
        return offsets.reading(tuple(read.held.get(account, 0) for account in first_read.held), read.call)

    between = (read for read in reads if _is_between(read.call, start_ns, end_ns))
    undisturbed = (reading(read) for read in between if not offsets.overlaps_transfer(read.call))
    proofs = find_proofs(undisturbed, offsets, nodes=len({read.call.node for read in final_reads}))
    first = reading(first_read)
    finals = list({one.held: one for one in map(reading, final_reads)}.values())
    whole_run = Periods(first, (), finals, certain, uncertain, faults)
    return whole_run, Periods(first, proofs, finals, certain, uncertain, faults)


def _coverage(periods: Periods, total: int) -> Coverage:
    """A run may pass without a covered transfer if some, at least, were shown to have taken effect."""
    covered = periods.count_covered()
    why = "transfers with an unknown outcome could hide the loss of the rest" if covered < total else ""
    return Coverage(covered, total, UNIT, why=why, optional=not covered and periods.has_exact_period())


def _describe(period: Period, periods: Periods, accounts: list[str]) -> str:
    expected = minus(period.end.held, period.gap)
    count = len(periods.acknowledged_in(period))
    transfers = f"{count:,} acknowledged {plural(count, 'transfer leads', 'transfers lead')}"
    text = (
        f"{transfers} from the balances {_shown(period.start.held, accounts)} to {_shown(expected, accounts)}, "
        f"but a read returned {_shown(period.end.held, accounts)}"
    )
    for call in _suspects(period, periods):
        source, target, amount = call.value
        text += f", as if the transfer of {amount} from {source} to {target} had not been made"
    if uncertain := periods.open_count(period):
        text += f"; no subset of the {uncertain:,} with an unknown outcome explains that"
    return text


def _suspects(period: Period, periods: Periods) -> list[Call]:
    """The transfer whose loss alone would explain the period's gap, if there is one."""
    lost = negated(period.gap)
    return [transfer.call for transfer in periods.acknowledged_in(period) if transfer.effect == lost][-1:]


def _shown(amounts: Amounts, accounts: list[str]) -> str:
    return "{" + ", ".join(f"{account}: {amount}" for account, amount in zip(accounts, amounts, strict=True)) + "}"


def _before_transfers_resume(final_reads: list[Read], uncertain: list[Transfer]) -> tuple[list[Read], list[Transfer]]:
    """Drop the verification that follows the final reads, because its transfers would only widen the bounds."""
    first = final_reads[0].call
    starts_ns = (transfer.call.call_ns for transfer in uncertain)
    resumed_ns = min((start_ns for start_ns in starts_ns if start_ns > first.call_ns), default=None)
    if resumed_ns is not None and (first.ret_ns or 0) < resumed_ns:
        final_reads = [read for read in final_reads if (read.call.ret_ns or 0) < resumed_ns]
        uncertain = [transfer for transfer in uncertain if transfer.call.call_ns < resumed_ns]
    return final_reads, uncertain


def _transfer(call: Call, accounts: list[str]) -> Transfer:
    source, target, amount = call.value
    effect = dict.fromkeys(accounts, 0)
    effect[str(source)] -= amount
    effect[str(target)] += amount
    return Transfer(tuple(effect.values()), call)


def _reads(calls: Sequence[Call]) -> list[Read]:
    """The reads that returned balances. The bank model reports the others."""
    reads = []
    for call in calls:
        if call.f == "read" and call.type == "ok":
            held = balances(freeze(call.result))
            if held and all(isinstance(balance, int | float) for balance in held.values()):
                reads.append(Read(held, call))
    return reads


def _is_between(call: Call, begin_ns: int, end_ns: int) -> bool:
    return call.ret_ns is not None and begin_ns < call.call_ns and call.ret_ns < end_ns


def _may_skip_silently(calls: Sequence[Call], reads: list[Read], transfers: list[Call]) -> bool:
    """Whether the bank may acknowledge transfers that it skips for lack of funds, which would look like lost ones.

    That is plausible only if it never reported a lack of funds, never showed an overdraft, and could have run out.
    """
    if any(call.f == "transfer" and call.result is False for call in calls) or _refuses_overdrafts(calls, reads):
        return False
    lowest = min(min(read.held.values()) for read in reads)
    largest_amount = max((transfer.value[2] for transfer in transfers), default=0)
    allows_overdrafts = lowest < 0
    came_close_to_zero = lowest < 2 * largest_amount
    never_moved_money = all(read.held == reads[0].held for read in reads)
    if allows_overdrafts or never_moved_money or not came_close_to_zero:
        return False
    # The worst case for each account: it pays as early, and is paid as late, as possible.
    first_ns = reads[0].call.ret_ns or 0
    changes = []
    for transfer in transfers:
        source, target, amount = transfer.value
        changes.append((transfer.call_ns, str(source), -amount))
        if transfer.ret_ns and transfer.call_ns > first_ns:
            changes.append((transfer.ret_ns, str(target), amount))
    held = Counter(reads[0].held)
    for _, account, change in sorted(changes):
        held[account] += change
        if held[account] < 0:
            return True
    return False


def _refuses_overdrafts(calls: Sequence[Call], reads: list[Read]) -> bool:
    """Whether the history shows that one of the client's refusals means a lack of funds, whatever it says.

    Most transfers that lacked funds by the latest read must have got that refusal, and most that got it must have
    lacked funds. A refusal during an outage hits all transfers alike.
    """
    reads = sorted(reads, key=lambda read: read.call.call_ns)
    starts_ns = [read.call.call_ns for read in reads]
    refused: Counter[str] = Counter()
    refused_without_funds: Counter[str] = Counter()
    acknowledged_without_funds = 0
    for call in calls:
        if call.f != "transfer" or call.type == "info":
            continue
        source, _, amount = call.value
        latest = reads[max(0, bisect(starts_ns, call.call_ns) - 1)]
        lacks_funds = latest.held.get(str(source), 0) < amount
        if call.type == "ok":
            acknowledged_without_funds += lacks_funds
        else:
            error = masked(call.error or "")
            refused[error] += 1
            refused_without_funds[error] += lacks_funds
    return any(
        count >= MIN_DECLINED and count > acknowledged_without_funds and 2 * count > refused[error]
        for error, count in refused_without_funds.items()
    )
