"""Runs a failing plan again: to replay it, to shrink it, or to test a fix.

runner.py       how a plan is run on a backend; recorded_runner.py does it for any registered backend
trials.py       runs many plans side by side
pinning/        keeps a series of runs on one build
replay.py       `torture replay`
reruns.py       finds the faults that a failure needs, with needed_faults.py; causes.py names the suspects
shrinking/      `torture shrink`
retest.py       `torture retest`, with odds.py, packing.py, changes.py and failing_build.py
"""
