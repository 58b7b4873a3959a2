"""What the printed lines prove about the order of the steps, and about the steps around a crash.

``uncertainty.py`` has the questions that the rules ask. ``from_activity.py`` answers them in virtual time, and
``from_time_margins.py`` otherwise.
"""
