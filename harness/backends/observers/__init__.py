"""Checks that faults in real time have their effect. They inject nothing, and take no injector's word for it.

A busy machine may delay an effect, but must never make an observer report a contradiction.
"""
