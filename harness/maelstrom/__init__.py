"""What programs of the Maelstrom protocol are told and asked, without processes: ``harness/backends/maelstrom`` runs them."""
