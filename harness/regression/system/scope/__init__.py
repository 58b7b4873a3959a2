"""The *scope* of a test is what its system file asks of the program. A change may not narrow it in silence."""
