"""The HTML pages, each one file that works offline. ``templating.py`` fills ``templates/`` and embeds ``assets/``."""
