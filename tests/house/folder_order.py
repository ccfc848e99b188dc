"""Checks the order of source folders in docs/internals/architecture.md.

Within a top-level folder, a source file may include only from its own subfolder, and from those listed before it.
"""
import re
from collections.abc import Iterator
from pathlib import Path

PAGE = "docs/internals/architecture.md"
HEADING = "## Order of the folders"
ROW = re.compile(r"^\| `(\w+)/` \| (.+) \|$", re.MULTILINE)
SOURCES = (".h", ".cc")


def orders(root: Path) -> dict[str, list[str]]:
    """Reads the table in architecture.md, and returns each top-level folder's subfolders, lowest layer first."""
    page = root / PAGE
    section = page.read_text().partition(HEADING + "\n")[2].partition("\n## ")[0] if page.exists() else ""
    return {top: re.findall(r"`(\w+)`", folders) for top, folders in ROW.findall(section)}


def breaches_below(root: Path, top: str, order: list[str]) -> Iterator[str]:
    sources = sorted(path for path in (root / top).glob("*/**/*") if path.suffix in SOURCES)
    present = {path.relative_to(root).parts[1] for path in sources}
    for folder in sorted(present - set(order)):
        yield f"{top}/{folder} has no place in the order of the folders in {PAGE}"
    for folder in sorted(set(order) - present):
        yield f"{PAGE} orders {top}/{folder}, which has no sources"
    include = re.compile(rf'^#include ["<]({top}/(\w+)/[^">]+)', re.MULTILINE)
    for path in sources:
        name = path.relative_to(root)
        if name.parts[1] not in order:
            continue
        allowed = order[:order.index(name.parts[1]) + 1]
        for header, folder in include.findall(path.read_text(errors="replace")):
            if folder in order and folder not in allowed:
                yield f"{name} includes {header}, against the order of the folders in {PAGE}"


def breaches(root: Path) -> Iterator[str]:
    stated = orders(root)
    if (root / PAGE).exists() and not stated:
        yield f"{PAGE} has no table under '{HEADING}'"
    for top, order in stated.items():
        yield from breaches_below(root, top, order)
