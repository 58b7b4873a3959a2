"""The checks that any system gets, such as ``agreement.py`` and ``linearizability/``. ``properties.py`` decides the verdict."""
