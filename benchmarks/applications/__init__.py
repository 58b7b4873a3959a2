"""Public bugs of job, lock and API libraries, each in a small mail service."""
