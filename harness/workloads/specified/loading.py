"""Finds a specification by its name, ``FILE.py[:Class]``."""

from harness.own_files import file_of, load_class
from harness.workloads.specified.declarations import Specification
from harness.workloads.specified.description import Description, describe
from harness.workloads.specified.workload import SPECIFICATION_ATTRIBUTE, workload_of
from harness.workloads.workload import Workload

WORKLOAD_BASES = (Workload, Specification)


def load_workload(name: str) -> type[Workload]:
    """The user's workload, or the one for the user's specification. Raises UserError."""
    class_ = load_class(name, WORKLOAD_BASES, "a workload or a specification")
    if issubclass(class_, Workload):
        return class_
    return workload_of(describe(class_), f"{file_of(name)}:{class_.__name__}")


def load_description(model_name: str) -> Description:
    """``model_name``: the ``model`` of a specification's workload. Raises UserError."""
    return describe(load_class(model_name.removesuffix(SPECIFICATION_ATTRIBUTE), Specification, "a specification"))
