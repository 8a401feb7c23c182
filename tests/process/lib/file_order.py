"""The order in which a broker has written its numbered files."""

import re


def in_numeric_order(paths):
    """log-74.mml comes before log-103.mml."""
    return sorted(paths, key=lambda path: re.sub(r"\d+", lambda number: number[0].zfill(20), str(path)))
