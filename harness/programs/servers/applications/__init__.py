"""Follows the requests that an application sends to other services, so that a fault can hit one of them.

* ``protocols`` finds and names the requests in a connection's bytes, with ``mysql``, ``tls``, ``sql`` and ``subjects``;
* ``work`` decides which operation or job a request belongs to;
* ``connections`` stops at a request or its reply, and applies the fault;
* ``tally`` counts the steps for the search.

None of this runs unless the system has a trusted part.
"""
