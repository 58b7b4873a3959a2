"""Reads the body of an XML-RPC call or response."""

import xmlrpc.client
from typing import Any
from xml.parsers.expat import ExpatError

from harness.failures.explaining.decoding.pickles import Call

_OPENINGS = (b"<?xml", b"<methodCall", b"<methodResponse")


def read_xml_rpc(data: bytes) -> Any:
    """A call or a fault is a ``Call``, and a response the list of its results. Raises ValueError for other data."""
    if not data.lstrip().startswith(_OPENINGS) or b"<!" in data.replace(b"<![CDATA[", b"") or b"\0" in data:
        raise ValueError("not XML-RPC")  # a document type could define entities that expand without bound
    try:
        parameters, method = xmlrpc.client.loads(data, use_builtin_types=True)
    except xmlrpc.client.Fault as fault:
        return Call(["Fault", fault.faultCode, fault.faultString])
    except (xmlrpc.client.Error, ExpatError, LookupError, ArithmeticError) as error:
        raise ValueError("malformed XML-RPC") from error
    if method is not None:
        return Call([method, *parameters])
    is_one_record = len(parameters) == 1 and isinstance(parameters[0], dict | list)
    return parameters[0] if is_one_record else list(parameters)
