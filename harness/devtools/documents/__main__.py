"""``make docs``: update every generated page and table."""

from __future__ import annotations

from pathlib import Path

from harness.devtools.documents.pages import DOCS, PAGES


def main() -> None:
    for name in PAGES:
        path = DOCS / name
        before = path.read_text(encoding="utf-8") if path.exists() else ""
        now = PAGES[name](before)
        if now != before:
            Path(path).write_text(now, encoding="utf-8")
            print(f"written: docs/{name}")


if __name__ == "__main__":
    main()
