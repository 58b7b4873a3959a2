"""Container images: reading, fetching and unpacking them without root or a container engine. See ``docs/images.md``."""
