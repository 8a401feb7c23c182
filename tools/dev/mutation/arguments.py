"""Types of command-line arguments."""


def shard(text: str) -> tuple[int, int]:
    index, count = map(int, text.split("/"))
    if not 1 <= index <= count:
        raise ValueError(text)
    return index, count


def positive(text: str) -> int:
    if int(text) < 1:
        raise ValueError(text)
    return int(text)
