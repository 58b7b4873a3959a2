"""``make docs``: update every generated page and table."""

import sys

from tools.documents.pages import DOCS, PAGES


def main() -> None:
    if not DOCS.is_dir():
        sys.exit(f"{DOCS} does not exist; run this command in a checkout of the project")
    for name, generate in PAGES.items():
        path = DOCS / name
        old = path.read_text(encoding="utf-8") if path.exists() else ""
        new = generate(old)
        if new != old:
            path.write_text(new, encoding="utf-8")
            print(f"written: docs/{name}")


if __name__ == "__main__":
    main()
