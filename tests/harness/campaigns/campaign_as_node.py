"""Campaigns as the system under test: a set whose members are the findings that have been announced.

Adding a member continues the latest campaign with a run that has a new bug. It is acknowledged when the finding is
announced, while the campaign goes on. The members are the findings that `--continue` would inherit with all their files.
"""

import itertools
import json
import socket
import sys
from concurrent.futures import Executor, Future
from contextlib import suppress
from pathlib import Path

from harness import System

ROOT = Path(__file__).parents[3]


class InlineExecutor(Executor):
    def submit(self, function, /, *arguments):
        future = Future()
        future.set_result(function(*arguments))
        return future


class Campaigns:
    def __init__(self, store):
        self._store = store
        self._latest = store / "campaign/latest"

    def _earlier(self):
        from harness.campaigns.earlier import load_earlier

        earlier = load_earlier(self._latest) if self._latest.is_symlink() else None
        assert earlier is None or not earlier.losses, earlier.losses
        return earlier

    def members(self):
        earlier = self._earlier()
        findings = [finding for finding in earlier.findings if finding.directory] if earlier else []
        return [json.loads(finding.rule.removeprefix("bug/")) for finding in findings]

    def add(self, member, acknowledge):
        from harness.campaigns.campaign import run_campaign
        from harness.campaigns.tasks import Task
        from tests.harness.failures.reproducing import bug_model

        rule = f"bug/{json.dumps(member)}"
        bug_model.BUGS["new"] = (bug_model.Symptom(rule, bug_model.CRASH, rule, rule), {"disk_full"})
        earlier = self._earlier()
        memory = earlier.memory if earlier else None
        seed = memory.search.next_seed if memory else 0
        announcements = itertools.count()

        def progress(state):
            if any(finding.rule == rule for finding in state.findings) and not next(announcements):
                acknowledge()

        run_campaign(
            iter([Task("given", seed, plan=bug_model.plan_of("disk_full pause", seed=seed))]),
            store=self._store,
            runner=bug_model.BugModel("new"),
            jobs=1,
            make_executor=InlineExecutor,
            progress=progress,
            earlier=earlier,
            memory=memory,
        )


def serve(address, folder):
    sys.path.insert(0, str(ROOT))
    from harness.campaigns import views
    from harness.failures.reproducing.shrinking import output
    from tests.harness.failures.reproducing.bug_model import BugModel

    output.runner_for = lambda _: BugModel()
    views.LivePage.write = lambda *_: None  # pages take long, and are made again from the database
    campaigns = Campaigns(Path(folder, "store"))
    listener = socket.create_server((address, 7000))
    while True:
        connection, _ = listener.accept()
        with connection, connection.makefile() as lines:

            def answer(value=None, connection=connection):
                with suppress(ConnectionError):
                    connection.sendall(json.dumps(value).encode() + b"\n")

            request = json.loads(lines.readline() or "null")
            if request:
                campaigns.add(*request, answer)
            else:
                answer(campaigns.members())


class Client:
    def __init__(self, address):
        self._address = address

    def add(self, key, member):
        self._request([member])

    def members(self, key):
        return self._request([])

    def _request(self, request):
        with socket.create_connection((self._address, 7000), 10) as connection, connection.makefile() as lines:
            connection.sendall(json.dumps(request).encode() + b"\n")
            return json.loads(lines.readline())


class CampaignStore(System):
    nodes = 1
    workload = "set"
    operation_timeout_s = 10

    def command(self, node, cluster):
        return [sys.executable, __file__, node.address, str(node.folder)]

    def connect(self, node, cluster):
        socket.create_connection((node.address, 7000), 1).close()
        return Client(node.address)


if __name__ == "__main__":
    serve(*sys.argv[1:])
