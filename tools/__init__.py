"""Scripts that maintain this repository. They need a checkout, so they are not part of the installed package."""
