"""Runs a user's own model. The engines work on frozen values and hashable states; the model need not know that.

adapter.py     the model as the engines see it
values.py      the lists and dicts that the model gets
states.py      copies and compares states of any type
mistakes.py    the usual mistakes in a model's class and in what it returns
vocabulary.py  the names and strings in the model's code
trial.py       tries the model on the start of a history
readings.py    gives the model operations as recorded, unless it expects the conventions of the bundled models
"""
