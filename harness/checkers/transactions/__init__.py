"""Check transactions against isolation levels by analysing their dependencies, as Adya and Elle do.

Adya, Liskov, O'Neil: Generalized Isolation Level Definitions (2000); Cerone, Gotsman: Analysing Snapshot Isolation
(2016); Kingsbury, Alvaro: Elle (2020).
"""
