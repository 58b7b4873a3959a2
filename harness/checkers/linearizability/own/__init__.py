"""Runs a user's own model. The engines work on frozen values and hashable states; the model need not know that.

adapter.py         the model as the engines see it
values.py          the lists and dicts that the model gets
states.py          copies states of any type
mistakes.py        the usual mistakes in a model's class and in what it returns
reachable_code.py  whether the model's code can reject anything

A model gets operations as recorded, unless it declares the conventions of the bundled models, or is seen to need one:

trial.py           runs the model on operations, outside the search
usage.py           the names, words and fields that it uses
value_forms.py     the form of booleans and maps that it recognizes
readings.py        the form of each function's results
"""
