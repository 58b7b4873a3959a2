"""The replicated state machine: the key-value store, client sessions, and the encoding of both for a snapshot."""
