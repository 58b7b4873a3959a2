"""The kill matrix: which planted bugs are found, how quickly, and by which rule."""
