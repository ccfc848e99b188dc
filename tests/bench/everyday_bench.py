"""Times everyday patterns of one program, in Shoal and in MooseFS 4 by turns. Needs root.

The program is an ordinary user's. The files that a row reads or changes were made through another mount. A row ends
when its files are closed; it waits for no disk. everyday_rows.py has the patterns.
"""
import argparse

from everyday_rows import ROWS
from together_bench import compare, declare_comparison


def declare(parser: argparse.ArgumentParser) -> None:
    declare_comparison(parser)


def run(options: argparse.Namespace) -> int:
    return compare(ROWS, ROWS, 2, options)
