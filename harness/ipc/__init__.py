"""How the processes of a run are started and talk to each other. It depends on nothing else in this project."""
