"""Explains the disputed instance of a ``Consensus`` system, by what its agents have printed and sent.

    dispute.py         the instance, its printed steps and its rival values
    conversation.py    which agent sent and read each message
    instance_field.py  finds the field in which messages name their instance
    causes.py          the messages that have led to the violation
    agent_names.py     names the processes of a single program
    account.py         the summary and the lines

No module knows the program's message types. Which lines are chosen is an estimate, but each states only what was observed.
"""
