"""The schedulers, which carry a plan out. Each adds one ability to the one that it derives from.

    Scheduler                       begins and heals faults at their times and triggers; the simulator needs no more
      ChainedScheduler              also waits for other faults, failovers, verifications and ``episodes/``
        RetryingScheduler           also postpones, extends and repeats a generated fault until it takes effect
        GrowingPlanScheduler        also accepts new faults during the run, which a storm generates

The first two run a plan as it is written, and so replay the plans that the last two leave behind.
"""
