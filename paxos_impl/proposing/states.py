"""The states of a proposer: following -> polling (pre-vote) -> preparing (phase 1) -> leading -> following."""

FOLLOWING = "following"
POLLING = "polling"
PREPARING = "preparing"
LEADING = "leading"
