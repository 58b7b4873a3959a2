"""The sentences that the terminal, the summaries and the pages share."""
