"""Opens what any release stored, and migrates it to today's formats. No other package knows of earlier releases.

``FORMATS.md`` lists the versions of each format.
"""
