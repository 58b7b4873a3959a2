"""through_queue.py SCRIPT ARGUMENTS...: runs a Python program, and sends all that it prints through a queue.

This is the recipe of the logging cookbook: each process has a QueueHandler, and one thread of the first process prints.
"""

import atexit
import io
import logging
import multiprocessing
import os
import runpy
import sys
from logging.handlers import QueueHandler, QueueListener
from pathlib import Path


class LoggedLines(io.TextIOBase):
    def __init__(self, logger):
        self.logger = logger
        self.unfinished = ""

    def write(self, text):
        *lines, self.unfinished = (self.unfinished + text).split("\n")
        for line in lines:
            self.logger.info(line)
        return len(text)


def divert_output():
    records = multiprocessing.Queue()
    listener = QueueListener(records, logging.StreamHandler(sys.stdout))
    listener.start()
    atexit.register(listener.stop)
    logger = logging.Logger("lines")
    logger.addHandler(QueueHandler(records))
    sys.stdout = sys.stderr = lines = LoggedLines(logger)
    write = os.write
    os.write = lambda fd, data: lines.write(data.decode()) if fd == 1 else write(fd, data)


if __name__ == "__main__":
    multiprocessing.set_start_method("fork")
    divert_output()
    del sys.argv[0]
    sys.path[0] = str(Path(sys.argv[0]).parent)
    runpy.run_path(sys.argv[0], run_name="__main__")
