"""The default strategy for users' systems: fault scenarios that are generated during the run, at the system's own pace.

``scheduler`` decides when the next scenario starts and measures the system, ``scenarios`` holds the scenarios, ``scene`` the
vocabulary they are written in, and ``parameters`` draws the parameters of each fault kind.
"""
