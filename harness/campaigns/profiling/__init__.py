"""`torture profile`: the service that clients get while one fault lasts.

catalogue.py  the faults, their strengths, and the nodes that they are held on
subjects.py   the systems, with their plans without faults
plans.py      the plan of each cell
service.py    the figures, from the operations of one run
cell_run.py   what a worker does: it runs a plan, and decides whether its figures count
profiler.py   finds a load that the healthy systems serve, and runs all cells
session.py    one call of the command, from its options to its files
"""
