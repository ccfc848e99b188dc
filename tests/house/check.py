#!/usr/bin/env python3
"""The rules of the house that a machine can check. Usage: check.py SOURCE_DIR; exits 1 and names each breach.

 - every *_test.cc and *_fuzz.cc stands in the CMakeLists.txt of its folder, and so does every other .cc;
 - the subfolders include each other only in the order that docs/internals/architecture.md gives;
 - the mount's event loop does not read other processes' files in /proc;
 - no source file passes 1000 lines;
 - no two fault points have the same name;
 - every class and struct declared at namespace scope in a header has a contract comment right above it;
 - the range of a `for` has no && or ||: GCC 16.2 destroys the temporaries of an operand that it has not evaluated;
 - no field of a message is a `string`: protobuf refuses what is not UTF-8, and names and paths need not be;
 - the docs link to pages and headings that exist, and name files that exist; the glossary's words are in theirs;
 - every function of shoal.h is exported by libshoal.map, in the manual page, and called by a test.
"""
import os
import re
import sys
from pathlib import Path

import folder_order
import process_reads

FOLDERS = ("common", "metaserver", "chunkserver", "client", "fuse", "tools", "tests")
SOURCES = (".h", ".cc", ".proto", ".py", ".sh")
MAX_LINES = 1000

CLASS = re.compile(r"^(?P<indent>\s*)(?:template\s*<.*>\s*)?(?P<kind>class|struct)\s+"
                   r"(?:\[\[\w+\]\]\s*|alignas\([^)]*\)\s*)*(?P<name>[A-Za-z_]\w*(?:::\w+)*)(?P<rest>[^;()]*)$")
SHORT_CIRCUIT_RANGE = re.compile(r"\bfor \([^;:()]*(?:::[^;:()]*)* :\s(?:(?!\)(?: \{|\n| \w))[^;])*? (?:&&|\|\|)\s")
NAMESPACE = re.compile(r"^\s*(?:inline\s+)?namespace\b(?P<name>[^{;]*)\{\s*$")


def files(root):
    for folder in FOLDERS:
        for where, folders, names in os.walk(os.path.join(root, folder)):
            folders[:] = sorted(d for d in folders if not d.startswith(".") and d != "__pycache__")
            for name in sorted(names):
                if name.endswith(SOURCES) or name == "CMakeLists.txt":
                    yield os.path.join(where, name)


def read(path):
    with open(path, encoding="utf-8", errors="replace") as f:
        return f.read()


def registered(path, root):
    """Whether a CMakeLists.txt of the file's folder, or of one above it, names the file."""
    where = os.path.dirname(path)
    while True:
        lists = os.path.join(where, "CMakeLists.txt")
        if os.path.exists(lists):
            text = re.sub(r"#.*", "", read(lists))
            wanted = os.path.relpath(path, where)
            if re.search(r"(?<![\w./-])" + re.escape(wanted) + r"(?![\w./-])", text):
                return True
            if "/" not in wanted:
                stem = os.path.splitext(wanted)[0]  # foreach(name a b c) ... ${name}.cc
                if "${" in text and re.search(r"(?<![\w./-])" + re.escape(stem) + r"(?![\w./-])", text):
                    return True
        if os.path.realpath(where) == os.path.realpath(root):
            break
        where = os.path.dirname(where)
    # A program's main file may stand in the list of another folder.
    named = "${CMAKE_SOURCE_DIR}/" + os.path.relpath(path, root)
    return any(named in re.sub(r"#.*", "", read(p)) for p in files(root) if os.path.basename(p) == "CMakeLists.txt")


def undocumented(text):
    """Line numbers and names of classes at namespace scope without a comment right above."""
    lines = text.split("\n")
    depth, namespaces = 0, []
    for number, line in enumerate(lines):
        code = re.sub(r'"(?:\\.|[^"\\])*"', '""', line)
        code = re.sub(r"'(?:\\.|[^'\\])'", "' '", code)
        code = re.sub(r"//.*", "", code)
        at_namespace = depth == len(namespaces)
        opened = NAMESPACE.match(code)
        if opened and at_namespace:
            namespaces.append(opened.group("name").strip())
        elif at_namespace:
            found = CLASS.match(code.rstrip().rstrip("{").rstrip() if "{" in code else code)
            if "{" in code and not found:
                found = CLASS.match(code.split("{")[0])
            defines = "{" in code or (found and found.group("rest").strip().startswith(":"))
            if found and defines and not any("internal" in n or n == "" for n in namespaces):
                above = number - 1
                while above >= 0 and re.match(r"^\s*(template\b.*|requires\b.*|#if.*|#endif.*)$", lines[above]):
                    above -= 1
                explicit = "template <>" in line or (number and "template <>" in lines[number - 1])
                comment = above >= 0 and (lines[above].lstrip().startswith("//") or lines[above].rstrip().endswith("*/"))
                if not comment and not explicit and "<" not in found.group("rest").split(":")[0]:
                    yield number + 1, found.group("name")
        depth += code.count("{") - code.count("}")
        while len(namespaces) > depth:
            namespaces.pop()


def fault_points(root):
    points = {}
    for path in files(root):
        name = os.path.relpath(path, root)
        if name.startswith("tests/") or name == "common/base/fault_point.h" or not path.endswith((".cc", ".h")):
            continue
        for point in re.findall(r'\bFAULT_POINT\("([^"]*)"\)', read(path)):
            if point in points:
                yield "%s and %s both have the fault point %s: a name is one place" % (points[point], name, point)
            points[point] = name


def pages(root):
    at_top = [(root, name) for name in ("README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md")]
    for top, name in at_top + [(where, n) for where, _, names in os.walk(os.path.join(root, "docs")) for n in names]:
        if name.endswith(".md") and os.path.exists(os.path.join(top, name)):
            yield os.path.join(top, name)


def prose(path):
    """A page without its blocks of code."""
    return re.sub(r"^ *```.*?^ *```", "", read(path), flags=re.M | re.S)


def anchors(path):
    """The anchors that GitHub gives the headings of a page."""
    for heading in re.findall(r"^#+ (.+)$", prose(path), re.M):
        yield re.sub(r"[^\w\- ]", "", heading.strip().lower()).replace(" ", "-")


def dead_references(root):
    for path in pages(root):
        name, text = os.path.relpath(path, root), prose(path)
        for link in re.findall(r"\]\(([^)\s]+)\)", text):
            file, _, anchor = link.partition("#")
            target = os.path.normpath(os.path.join(os.path.dirname(path), file)) if file else path
            if "://" in link:
                continue
            if not os.path.exists(target):
                yield "%s links to %s, which does not exist" % (name, link)
            elif anchor and anchor not in anchors(target):
                yield "%s links to %s: the page has no such heading" % (name, link)
        for file in re.findall(r"`((?:%s)/[\w./-]+)`" % "|".join(FOLDERS), text):
            if not os.path.exists(os.path.join(root, file)):
                yield "%s names %s, which does not exist" % (name, file)
    glossary = os.path.join(root, "docs", "internals", "glossary.md")
    for word, file in re.findall(r"`([^`]+)`, `([^`]+)` \|$", read(glossary), re.M) if os.path.exists(glossary) else ():
        source = os.path.join(root, file)
        if os.path.exists(source) and word.split("::")[-1] not in read(source):
            yield "docs/internals/glossary.md: %s is not in %s" % (word, file)


def c_interface(root):
    """Breaches where a function of the C header is missing elsewhere, or the library exports another."""
    header = os.path.join(root, "client", "include", "shoal", "shoal.h")
    if not os.path.exists(header):
        return
    functions = set(re.findall(r"^(?!typedef)[a-z][^;(]*?\b(shoal_\w+)\(", read(header), re.M))
    for place in ("client/libshoal.map", "client/libshoal.3", "tests/cluster/install/calls.c"):
        named = set(re.findall(r"\bshoal_\w+", read(os.path.join(root, place))))
        for function in sorted(functions - named):
            yield "%s lacks %s, which shoal.h declares" % (place, function)
        if place.endswith(".map"):
            for function in sorted(named - functions):
                yield "%s exports %s, which shoal.h does not declare" % (place, function)


def breaches(root):
    yield from folder_order.breaches(Path(root))
    yield from process_reads.breaches(Path(root))
    yield from fault_points(root)
    yield from c_interface(root)
    yield from dead_references(root)
    count = 0
    for path in files(root):
        count += 1
        name = os.path.relpath(path, root)
        text = read(path)
        lines = text.count("\n")
        if lines > MAX_LINES:
            yield "%s has %d lines, more than %d: split it by what its parts are for" % (name, lines, MAX_LINES)
        if path.endswith(".proto"):
            for line in re.findall(r"^\s*(?:repeated |optional )?string (\w+) *=", text, re.M):
                yield "%s: the field %s is a string; make it bytes, which can hold any name or path" % (name, line)
        if path.endswith((".cc", ".h")):
            for loop in SHORT_CIRCUIT_RANGE.finditer(text):
                yield ("%s:%d: GCC 16.2 miscompiles && and || in the range of a for; compute the condition before it"
                       % (name, text.count("\n", 0, loop.start()) + 1))
        if path.endswith(".cc") and not registered(path, root):
            yield "%s is in no CMakeLists.txt: it is never built (a test: never run); add it to its folder's" % name
        if path.endswith(".h"):
            for line, what in undocumented(text):
                yield ("%s:%d: %s has no contract comment above it (what it is for, owner, thread, errors)"
                       % (name, line, what))
    if count == 0:
        yield "no sources under %s" % root


def main():
    if len(sys.argv) != 2:
        sys.exit("usage: check.py SOURCE_DIR")
    found = list(breaches(sys.argv[1]))
    for breach in found:
        print(breach)
    sys.exit(1 if found else 0)


if __name__ == "__main__":
    main()
