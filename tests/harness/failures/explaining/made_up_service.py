"""Makes up the record and the observations of a replicated store. Its seed chooses its wording and its load."""

import json
import random
import zlib

from harness.failures.explaining.evidence import CLIENTS, Evidence
from harness.failures.explaining.replies import with_replies
from harness.failures.explaining.scene import Scene
from harness.failures.explaining.subject import subject_of
from harness.record.observations import FileCall, Lifecycle, Message, Print, Receipt
from tests.harness.programs.checks.recordings import NODES, Run

KEYS = ("r1", "r2", "r3")
STEP_S = 0.05


class Service:
    def __init__(self, folder, seed):
        self.random = random.Random(seed)
        self.verb, self.file, self.table, self.report = (self._word() for _ in range(4))
        self._checksum = self.random.choice(["", "0badc0de "])
        self._encode = zlib.compress if seed == 2 else bytes
        pattern = self.verb + r" (?P<key>\d+) (?P<value>.*)"
        self.run = Run(folder, f"def digest(self, node, cluster): ...\n    agreement = {{'entry': {pattern!r}}}")
        self.now = 0.1
        self.log = []
        """The key and the value of each instance."""
        self._observations = []

    def _word(self):
        return "".join(self.random.choices("bcdfghjklmnpqstwxz", k=7))

    def _observe(self, node, observation):
        self.now = round(self.now + 0.001, 3)
        observation.number = len(self._observations) + 1
        observation.time_ns = round(self.now * 1e9)
        observation.node = node
        observation.has_stack = True
        self._observations.append(observation)

    def send(self, sender, receiver, fields, connection=0):
        data = self._encode(json.dumps(fields).encode())
        message = Message(receiver, connection, len(data), data, (), data)
        self._observe(sender, message)
        message.arrived_ns = message.time_ns + 500_000
        return message

    def receive(self, message):
        self._observe(message.peer, Receipt(message.number, 1))

    def print(self, node, text):
        self._observe(node, Print())
        self.run.log(self.now, node, text)

    def learn(self, node, instance):
        self.print(node, f"{self.verb} {instance} {' '.join(self.log[instance - 1])}")

    def decide(self, key, value, learners=NODES):
        self.log.append((key, value))
        for node in learners:
            self.learn(node, len(self.log))

    def write(self, key, learners=NODES, node="n1"):
        """Without learners, it gets into no instance."""
        value = f"v{len(self.run.history):04}"
        self.run.op(self.now, node, "write", value, key=key)
        self.send(CLIENTS, node, [key, value])
        if learners:
            self.decide(key, value, learners)
        self.send(node, CLIENTS, "done")
        self.now += STEP_S
        return value

    def load(self, learners=NODES):
        for key in (*KEYS, *self.random.choices(KEYS, k=self.random.randrange(4))):
            self.write(key, learners)

    def read(self, node, key, result, *, is_answered=True):
        self.run.op(self.now, node, "read", result=result, key=key)
        self.send(CLIENTS, node, [key])
        if is_answered:
            self.now += 0.007
            self.send(node, CLIENTS, [result])
        self.now += STEP_S

    def state(self):
        return {"at": len(self.log), self.table: dict(self.log)}

    def _file_content(self, state):
        return (self._checksum + json.dumps(state)).encode()

    def store(self, node, state):
        data = self._file_content(state)
        self._observe(node, FileCall("write", "new", size=len(data), asked=len(data), preview=data, content=data))
        self._observe(node, FileCall("rename", "new", self.file))

    def transfer(self, sender, receiver, state, *, is_stored=True):
        self.now += STEP_S
        self.send(sender, receiver, {"take": state})
        if is_stored:
            self.store(receiver, state)
        self.print(receiver, self.report)
        self.now += STEP_S

    def restart(self, node, state):
        data = self._file_content(state)
        self._observe(node, Lifecycle("end"))
        self.now += STEP_S
        self._observe(node, Lifecycle("start"))
        self._observe(node, FileCall("read", self.file, size=len(data), preview=data, content=data))
        self.now += STEP_S

    def scene(self, odd_node=""):
        digests = {node: "odd" if node == odd_node else "usual" for node in NODES}
        self.run.note(22, "digests", digests=digests, errors={}, stable=True, waited_s=5)
        self.run.results()
        subject = subject_of(self.run.directory)
        evidence = Evidence(self._observations, until_ns=subject.until_ns)
        return Scene(with_replies(Scene(subject, evidence)), evidence)
