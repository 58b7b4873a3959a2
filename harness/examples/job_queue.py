"""A replicated job queue on `paxos_impl`. It needs no system file: `torture simulate --system job_queue.py`."""

from dataclasses import dataclass
from enum import Enum

from paxos_impl import StateMachine, read_only

MAX_ATTEMPTS = 3


class UnknownJob(Exception):
    """No job has this id."""


class NotYourJob(Exception):
    """The job is not running, or another worker has claimed it."""


class Status(Enum):
    WAITING = "waiting"
    RUNNING = "running"
    DONE = "done"
    FAILED = "failed"


@dataclass
class Job:
    id: int
    task: str
    status: Status = Status.WAITING
    worker: str | None = None
    attempts: int = 0


class JobQueue(StateMachine):
    jobs: dict[int, Job] = {}
    waiting: list[int] = []

    def submit(self, task: str) -> int:
        job = Job(len(self.jobs) + 1, task)
        self.jobs[job.id] = job
        self.waiting.append(job.id)
        return job.id

    def claim(self, worker: str) -> Job | None:
        """Give the oldest waiting job to this worker."""
        if not self.waiting:
            return None
        job = self.jobs[self.waiting.pop(0)]
        job.status = Status.RUNNING
        job.worker = worker
        job.attempts += 1
        return job

    def finish(self, job_id: int, worker: str) -> None:
        self._release(job_id, worker).status = Status.DONE

    def fail(self, job_id: int, worker: str) -> bool:
        """Returns whether the job will be tried again."""
        job = self._release(job_id, worker)
        if job.attempts == MAX_ATTEMPTS:
            job.status = Status.FAILED
            return False
        job.status = Status.WAITING
        self.waiting.append(job.id)
        return True

    @read_only
    def job(self, job_id: int) -> Job:
        if job_id not in self.jobs:
            raise UnknownJob(job_id)
        return self.jobs[job_id]

    @read_only
    def backlog(self) -> int:
        return len(self.waiting)

    def _release(self, job_id: int, worker: str) -> Job:
        job = self.job(job_id)
        if job.worker != worker:
            raise NotYourJob(job_id)
        job.worker = None
        return job
