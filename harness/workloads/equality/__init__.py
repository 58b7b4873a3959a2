"""The definition of "the same value", for models and specifications alike.

states.py   whether the search may treat two states as one
results.py  whether a recorded result is the expected one, however the service spells it
"""
