#!/usr/bin/env python3
"""Draws what `tools/bench disks --json` has measured, as SVG on standard output: one panel for each file."""
import argparse
import json
from pathlib import Path
from typing import Any

from draw_ratios import COLOURS, WIDTH, text

LEFT, LONGEST, BAR, GAP = 90, 380, 17, 8
DISK_COLOUR = "#cccccc"


def bars(row: dict[str, Any], builds: list[str], scale: float, top: int) -> list[str]:
    parts = []
    for i, (name, ratio) in enumerate(zip(["raw disk", *builds], [1, *row["ratios"]], strict=True)):
        y, width = top + BAR * i, round(ratio * scale, 1)
        colour = COLOURS[(i - 1) % len(COLOURS)] if i else DISK_COLOUR
        figures = f"{row['rates'][i]:,.0f} {row['unit']}, cores {row['busy'][i]:.0%} busy"
        parts += [text(LEFT - 8, y + 12, name, "end", "#555"),
                  f'<rect x="{LEFT}" y="{y}" width="{width}" height="{BAR - 2}" fill="{colour}"/>',
                  text(round(LEFT + width + 6), y + 12, f"{ratio:.2f} ({figures})" if i else figures, "start", "#555")]
    return parts


def draw(runs: list[dict[str, Any]]) -> str:
    parts, y = [], 0
    for run in runs:
        delay = f"{run['delay_us'] / 1000:g} ms"
        disk = f"a spinning disk: {delay} a seek" if run["kind"] == "spinning" else f"a parallel disk: {delay} a request"
        title = f"{run['jobs']} jobs on {disk}, then {run['mib_s']} MiB/s (simulated)"
        parts.append(f'<g font-weight="bold">{text(LEFT, y + 20, title, "start")}</g>')
        y += 20 + GAP
        scale = LONGEST / max(1, *(ratio for row in run["rows"].values() for ratio in row["ratios"]))
        for row in run["rows"].values():
            parts += [text(LEFT, y + 12, row["title"], "start"), *bars(row, run["builds"], scale, y + BAR)]
            y += BAR * (len(run["builds"]) + 2) + GAP
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{y}" font-family="sans-serif" '
                      'font-size="12"><rect width="100%" height="100%" fill="white"/>', *parts, "</svg>"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("files", nargs="+", type=Path, metavar="FILE")
    files = parser.parse_args().files
    try:
        print(draw([json.loads(file.read_bytes()) for file in files]))
    except (OSError, ValueError, KeyError, TypeError) as error:
        parser.error(f"{error}; give files of 'tools/bench disks --json'")


if __name__ == "__main__":
    main()
