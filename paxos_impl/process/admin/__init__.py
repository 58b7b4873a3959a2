"""The tools of an operator: status, backups, restores and changes of members."""
