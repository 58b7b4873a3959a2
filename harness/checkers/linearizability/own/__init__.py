"""Runs a user's own model. The engines work on frozen values and hashable states; the model need not know that.

adapter.py         the model as the engines see it
values.py          the values that the model gets
states.py          copies states of any type
mistakes.py        the usual mistakes in a model's class and in what it returns
reachable_code.py  whether the model's code can reject anything
trial.py           runs one step, outside the search
"""
