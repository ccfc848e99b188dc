"""Checks that the mount's event loop reads about other processes only through ProcessReader (fuse/proc/reader.h).

A *reader* is a function of files.h, lineage.h or mappings.h in fuse/proc/, or one in the checked file that calls a reader
or names a process's file in /proc. A coroutine, or a function that takes the MountFs or is a method, may call a reader
only within the arguments of Ask or AskThen.
"""
import re
from collections.abc import Iterator
from pathlib import Path

ON_THE_LOOP = ("fuse/state", "fuse/kernel", "fuse/fs", "fuse/ops", "fuse/handover", "client/cache", "client/ops",
               "client/session", "client/state", "client/write", "client/read")
DECLARATION = re.compile(r"^[\w:<>, ]+ (\w+)\(.*", re.MULTILINE)
FUNCTION = re.compile(r"^(?P<head>\w[^\n;{}=]*?(?P<name>[\w:]+)\([^;{}]*?)\{(?P<body>[^\n]*\}$|.*?^\})",
                      re.MULTILINE | re.DOTALL)
OTHERS_FILE = re.compile(r'"/proc/(?!self/|thread-self/|sys/)')


def readers_of(root: Path) -> set[str]:
    headers = (root / "fuse/proc" / name for name in ("files.h", "lineage.h", "mappings.h"))
    names = [name for header in headers if header.exists() for name in DECLARATION.findall(header.read_text())]
    return {name for name in names if not name.startswith("Parse")}


def outside_of_asks(code: str) -> str:
    """Returns the code without the arguments of Ask and AskThen."""
    while found := re.search(r"\bAsk(?:Then)?\(", code):
        end, depth = found.end(), 1
        while depth and end < len(code):
            depth += {"(": 1, ")": -1}.get(code[end], 0)
            end += 1
        code = code[:found.start()] + code[end:]
    return code


def breaches_in(text: str, readers: set[str]) -> Iterator[str]:
    """Yields the functions of a source file that would read on the event loop."""
    code = re.sub(r"//.*", "", text)
    readers = set(readers)
    for function in FUNCTION.finditer(code):
        body, name = outside_of_asks(function["body"]), function["name"]
        if not OTHERS_FILE.search(body) and readers.isdisjoint(re.findall(r"\b(\w+)\(", body)):
            continue
        if "::" in name or "co_" in body or re.search(r"\bMountFs&|\bfuse_req_t\b", function["head"]):
            yield name
        else:
            readers.add(name)


def breaches(root: Path) -> Iterator[str]:
    readers = readers_of(root)
    for folder in ON_THE_LOOP:
        for path in sorted((root / folder).glob("*.cc")):
            for name in breaches_in(path.read_text(errors="replace"), readers):
                yield f"{path.relative_to(root)}: {name} reads /proc on the event loop; use ProcessReader::Ask"
        for path in sorted((root / folder).glob("*.h")):
            if "fuse/proc/files.h" in path.read_text(errors="replace"):
                yield f"{path.relative_to(root)} includes fuse/proc/files.h, which only a .cc file may"
