"""What every role runs on: its settings, its timers, and the dispatch of its messages."""
