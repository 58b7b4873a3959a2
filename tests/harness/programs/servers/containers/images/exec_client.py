"""The clients' side of ``shell.py``. It imports little, because imports are slow under the tracer."""

import pickle


def serve(queue, node):
    while True:
        command, options = pickle.loads(queue.get())
        try:
            answer = node.exec(command, **options)
        except Exception as error:
            answer = type(error)
        queue.put(pickle.dumps(answer))


def touch(queue, path):
    path.touch()
