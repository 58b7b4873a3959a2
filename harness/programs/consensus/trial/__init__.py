"""The runs before a search. They show the mistakes in a ``Consensus`` class, and measure the program's pace."""
