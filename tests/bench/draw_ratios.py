#!/usr/bin/env python3
"""Draws what `tools/bench turns --json` and `tools/bench apps --json` have measured, as SVG on standard output.

  draw_ratios.py turns.json:MooseFS,floor apps.json:ext4,floor

Each file is followed by the names of the systems that Shoal was compared with, in the order in which they were given to
tools/bench. One named "-", such as a second build, is left out. TITLE=FILE:PEERS puts a heading above that file's rows.
"""
import argparse
import html
import json
import math
from pathlib import Path

WIDTH, LEFT, RIGHT, TOP, LINE = 720, 150, 30, 64, 19
TICKS = (0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 20)
LOWEST, HIGHEST = 0.03, 40.0  # ratios beyond these are drawn at the edge
COLOURS = ("#1f6fb4", "#777777", "#c0562f", "#2f8f4f")

# A workload's name, and Shoal's speed relative to each other system; a heading has no ratios.
Row = tuple[str, dict[str, float]]


def rows_of(argument: str) -> list[Row]:
    source, _, peers = argument.rpartition(":")
    title, _, path = source.rpartition("=")
    try:
        measured = json.loads(Path(path).read_bytes())
        rows: list[Row] = [(title, {})] if title else []
        for name, row in measured.items():
            pairs = zip(peers.split(","), row["ratios"], strict=True)
            rows.append((name, {peer: ratio for peer, ratio in pairs if peer != "-"}))
        return rows
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise argparse.ArgumentTypeError(f"{argument}: {error}; give a file of tools/bench and one name for each peer") from error


def x_of(ratio: float) -> float:
    share = math.log(min(max(ratio, LOWEST), HIGHEST) / LOWEST) / math.log(HIGHEST / LOWEST)
    return round(LEFT + (WIDTH - LEFT - RIGHT) * share, 1)


def text(x: float, y: float, what: str, anchor: str = "middle", colour: str = "#222") -> str:
    return f'<text x="{x}" y="{y}" text-anchor="{anchor}" fill="{colour}">{html.escape(what)}</text>'


def draw(tables: list[list[Row]]) -> str:
    rows = [row for table in tables for row in [*table, ("", {})]]
    peers = list(dict.fromkeys(peer for _, ratios in rows for peer in ratios))
    colours = {peer: COLOURS[number % len(COLOURS)] for number, peer in enumerate(peers)}
    height = TOP + LINE * len(rows)
    parts = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" font-family="sans-serif" '
             'font-size="12"><rect width="100%" height="100%" fill="white"/>',
             text(LEFT, 18, "Shoal's speed, as a multiple of", "start")]
    parts += [text(LEFT + 210 + 90 * number, 18, f"● {peer}", "start", colours[peer]) for number, peer in enumerate(peers)]
    for tick in TICKS:
        parts.append(f'<path d="M{x_of(tick)},{TOP - 14} V{height - LINE}" stroke="{"#444" if tick == 1 else "#ddd"}"/>')
        parts.append(text(x_of(tick), TOP - 20, f"{tick:g}"))
    for number, (name, ratios) in enumerate(rows):
        y = TOP + LINE * number
        if name and not ratios:
            parts.append(f'<g font-weight="bold">{text(10, y + 4, name, "start")}</g>')
        elif name:
            parts.append(text(LEFT - 10, y + 4, name, "end"))
            parts.append(f'<path d="M{LEFT},{y} H{WIDTH - RIGHT}" stroke="#eee"/>')
        parts += [f'<circle cx="{x_of(ratio)}" cy="{y}" r="4.5" fill="{colours[peer]}"/>' for peer, ratio in ratios.items()]
    return "\n".join([*parts, "</svg>"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tables", nargs="+", type=rows_of, metavar="[TITLE=]FILE:PEER[,PEER...]")
    print(draw(parser.parse_args().tables))


if __name__ == "__main__":
    main()
