"""Faults, plans, the schedulers that carry plans out, and the strategies that generate them."""

from harness.moved import keep_old_paths

keep_old_paths()
