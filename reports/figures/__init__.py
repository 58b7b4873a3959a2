"""Pictures and diagrams besides those of ``reports/plots.py``, and the colours and lanes that all of them share."""
