"""Reads a proved violation: which mistake of the service would explain the wrong result?

It replays the longest legal order with one mistake in it, such as a change that is left out. A mistake *fits* if the wrong
result is then right. The later calls and the faults choose among those that fit. A diagnosis never changes a verdict.

timeline.py    the legal order, and replays of edited copies of it
hypotheses.py  the mistakes to try
traces.py      the mistakes that show in the results themselves, such as a unique value that is listed twice
shared_ids.py  an id that was issued on two keys
swallowed.py   a result that the client may have made up after an error
choosing.py    ranks them
mistake.py     the outcome, with its title and its sentence
"""
