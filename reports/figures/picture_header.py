"""A picture of a run begins with its verdict. A page that states the verdict itself cuts that header off."""

import io

from PIL import Image

HEADER_ROWS = "Header rows"
"""The text entry of a PNG that holds the header's height in pixels."""


def without_header(png: bytes) -> bytes:
    """Raises OSError if the picture is damaged."""
    picture = Image.open(io.BytesIO(png))
    top = int(picture.info.get(HEADER_ROWS, 0))
    target = io.BytesIO()
    picture.crop((0, top, picture.width, picture.height)).save(target, "PNG")
    return target.getvalue()
