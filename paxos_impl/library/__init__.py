"""What the library adds to the protocol in order to run a user's state machine."""
