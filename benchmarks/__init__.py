"""Benchmarks (``make bench``), most of them side by side with other systems on the same machine.

They are not tests: the figures depend on the machine, so each is reported together with the load at the time.
"""
