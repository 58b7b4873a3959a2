"""Read histories that other tools recorded (JSON, CSV, Jepsen's EDN and logs), and export the histories of runs."""
