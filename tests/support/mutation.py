"""Switches off a safeguard in a Shoal program, to check that a test then fails."""

import os
import pathlib


def mutated(programs: pathlib.Path, name: str) -> dict[str, str]:
    """Returns the environment variables that switch off the safeguard `name` in a program, or {} if `name` is empty."""
    if not name:
        return {}
    return {
        "LD_PRELOAD": str(programs.resolve() / "tests/libmutation.so"),
        "SHOAL_MUTATION": name,
        "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0",
    }
