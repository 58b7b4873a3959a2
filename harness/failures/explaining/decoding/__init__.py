"""Turns the bytes of a message or a record into readable text, without a schema.

Nothing here runs or unpickles what it reads. Bytes that fit no format, or several equally well, are not decoded.

    http.py       takes the bodies out of HTTP/1 and HTTP/2 connections
    framing.py    splits a payload at its length prefixes, which includes gRPC's
    formats.py    JSON, MessagePack, CBOR and protobuf
    pickles.py    the plain data in a pickle, from its opcodes
    xml_rpc.py    the method and the parameters of an XML-RPC body
    rendering.py  decoded values as one short line, without secrets
    kinds.py      what the messages of one type have in common
"""
