"""Faults, plans, the schedulers that carry plans out, and the strategies that generate them."""

from harness._compat import install

install(__name__)
