"""Programs that use the clock, random numbers, and the interpreter itself."""
# ruff: noqa: PTH103, PTH123

import os
import sys
import time
lazy import argparse
lazy import atexit
lazy import copy
lazy import ctypes
lazy import dataclasses
lazy import datetime
lazy import decimal
lazy import enum
lazy import gc
lazy import importlib.util
lazy import inspect
lazy import pickle
lazy import platform
lazy import random
lazy import secrets
lazy import socket
lazy import threading
lazy import traceback
lazy import typing
lazy import uuid
lazy import warnings
lazy import weakref

from showing import run_case, show


def case_clocks_agree():
    now = time.time()
    moments = (
        datetime.datetime.now(),
        datetime.datetime.today(),
        datetime.datetime.now(tz=datetime.UTC),
        datetime.datetime.now().astimezone(),
        datetime.datetime.strptime(time.strftime("%F %T"), "%Y-%m-%d %H:%M:%S"),
    )
    others = (time.mktime(time.localtime()), time.clock_gettime(time.CLOCK_REALTIME), uuid.uuid7().time / 1000)
    print([abs(seconds - now) < 30 for seconds in (*(moment.timestamp() for moment in moments), *others)])
    print(abs(datetime.date.today() - moments[0].date()).days < 2, time.ctime(0), time.gmtime(0), time.tzname)
    began = time.perf_counter()
    while time.monotonic() < began + 0.01:
        pass
    print(pickle.loads(pickle.dumps(moments)) == moments)


def case_random_numbers():
    random.seed(5)
    print(random.random(), random.Random("text").randrange(1000), copy.deepcopy(random.Random(1)).random())
    print(len({random.Random().random(), random.Random().random(), random.SystemRandom().random()}))
    print(len(secrets.token_hex(8)), uuid.uuid4().version, uuid.uuid4() != uuid.uuid4(), len(os.urandom(3)))


def case_classes_and_pickles():
    global Color, Point

    class Color(enum.Enum):
        RED = enum.auto()

    @dataclasses.dataclass(frozen=True)
    class Point:
        color: Color
        pair: typing.ClassVar[int] = 0

    print(pickle.loads(pickle.dumps(Point(Color.RED))), typing.get_type_hints(Point), decimal.Decimal(1) / 3)
    show(lambda: (copy.deepcopy([time.time, id]), pickle.loads(pickle.dumps(time.sleep)) is time.sleep))
    show(pickle.dumps, threading.Lock())
    show(copy.deepcopy, socket.socket())
    show(lambda: inspect.getsource(Point).split()[0])
    show(lambda: (isinstance(os, type(sys)), inspect.ismodule(time), time.__name__))
    show(lambda: (platform.system(), platform.node() == socket.gethostname()))
    show(hasattr, ctypes, "windll")
    show(ctypes.sizeof, type("Pair", (ctypes.Structure,), {"_fields_": [("both", ctypes.c_short * 2)]}))


def case_modules_from_files():
    with open("plugin.py", "w") as file:
        file.write("print('executed', __name__)")
    spec = importlib.util.spec_from_file_location("plugin", "plugin.py")
    spec.loader.exec_module(importlib.util.module_from_spec(spec))
    sys.path.append(".")
    importlib.invalidate_caches()
    importlib.reload(importlib.import_module("plugin"))
    show(importlib.util.find_spec, "missing")


def case_packages_in_subfolders():
    os.makedirs("lib/package")
    for name in ("package/__init__.py", "package/part.py", "no_folder"):
        with open(f"lib/{name}", "w") as file:
            file.write("print('executed', __name__)")
    sys.path += ["absent", "lib/no_folder", "lib"]
    importlib.import_module("package.part")
    show(importlib.util.find_spec, "package.missing")
    show(importlib.util.find_spec, "no_folder")


def case_stacks_and_warnings():
    print([frame.name for frame in traceback.extract_stack()])
    threading.Thread(target=lambda: print([frame.name for frame in traceback.extract_stack()])).run()
    for _ in range(2):
        warnings.warn("once", stacklevel=1)
    with warnings.catch_warnings(action="error"):
        show(warnings.warn, "raised")
    warnings.simplefilter("ignore")
    warnings.warn("ignored", stacklevel=1)

    def recurse():
        recurse()

    show(recurse)


def case_finalizers():
    class Resource:
        pass

    weakref.finalize(Resource(), print, "dropped")
    sys.kept = Resource()
    weakref.finalize(sys.kept, print, "at exit")
    atexit.unregister(atexit.register(sys.exit))
    show(gc.isenabled)


def case_arguments_and_environment():
    parser = argparse.ArgumentParser(exit_on_error=False)
    parser.add_argument("--port", type=int)
    parser.print_help()
    show(parser.parse_args, ["--port", "x"])
    os.environ["NAME"] = "value"
    show(lambda: (os.getenv("NAME"), os.environb[b"NAME"], os.path.expandvars("$NAME"), os.environ.copy()["NAME"]))
    show(lambda: (os.environ.pop("NAME"), "NAME" in os.environ))
    sys.stdout.reconfigure(line_buffering=True)
    show(lambda: (sys.stdout.encoding, sys.stdout.fileno(), sys.stdout.name, sys.stdin.mode))


if __name__ == "__main__":
    run_case(globals())
