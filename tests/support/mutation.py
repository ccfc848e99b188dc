"""Switches off a safeguard of a program, to see that a test notices."""

import os
import pathlib


def mutated(programs: pathlib.Path, name: str) -> dict[str, str]:
    """What to add to the program's environment. Nothing for an empty name."""
    if not name:
        return {}
    return {
        "LD_PRELOAD": str(programs.resolve() / "tests/libmutation.so"),
        "SHOAL_MUTATION": name,
        "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0",
    }
