"""Finds a specification by its name, ``FILE.py[:Class]``. A state machine of the library counts as one."""

from harness.systems.own_code.own_files import file_of, load_class, named_class
from harness.workloads.specified.calls import SPECIFICATION_ATTRIBUTE
from harness.workloads.specified.declarations import Specification
from harness.workloads.workload import Workload
lazy from harness.programs.servers.specifications.description import Description, describe
lazy from harness.programs.servers.specifications.machines import MachineWorkload, describe_machine
lazy from harness.programs.servers.specifications.workload import workload_of

WORKLOAD_BASES = (Workload, Specification)


def is_state_machine(value: object) -> bool:
    """Whether it is a subclass of ``paxos_impl.StateMachine``. Other systems must not load the library to find out."""
    bases = value.__mro__[1:] if isinstance(value, type) else ()
    return any((base.__module__, base.__name__) == ("paxos_impl.state_machine", "StateMachine") for base in bases)


def load_workload(name: str) -> type[Workload]:
    """The user's workload, or the one for the user's specification. Raises UserError."""
    if is_state_machine(machine := named_class(name)):
        full_name = f"{file_of(name)}:{machine.__name__}"
        return workload_of(load_description(name), full_name, MachineWorkload)
    class_ = load_class(name, WORKLOAD_BASES, "a workload or a specification")
    if issubclass(class_, Workload):
        return class_
    return workload_of(describe(class_), f"{file_of(name)}:{class_.__name__}")


def load_description(model_name: str) -> Description:
    """``model_name``: the ``model`` of a specification's workload. Raises UserError."""
    name = model_name.removesuffix(SPECIFICATION_ATTRIBUTE)
    if is_state_machine(machine := named_class(name)):
        return describe_machine(machine)
    return describe(load_class(name, Specification, "a specification"))
