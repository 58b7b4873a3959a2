"""The data of the sections of a run's page and a campaign's."""
