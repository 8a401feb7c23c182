"""Keyed JSON click events, which compress about as well as real ones do."""
import functools
import json
import random

EVENT_BYTES = 230  # roughly, with the key
# Far more than a batch holds, so that no compressor sees an event twice.
DISTINCT_COUNT = 100_000
ACTIONS = ("page_view", "click", "scroll", "search", "add_to_cart", "checkout")
SECTIONS = ("books", "garden", "kitchen", "music", "sports", "toys")
COUNTRIES = ("US", "DE", "IN", "BR", "JP", "GB", "FR", "NG")
AGENTS = ("Mozilla/5.0 (Windows NT 10.0; Win64; x64)", "Mozilla/5.0 (iPhone; CPU iPhone OS 17_4)", "Mozilla/5.0 (Linux; Android 14)")


@functools.cache
def lines() -> list[bytes]:
    """Each is a key, a tab and a value. They are the same in every run."""
    draw = random.Random(1)

    def line(index: int) -> bytes:
        user = f"user-{draw.randrange(1_000_000)}"
        event = {"time": 1_700_000_000_000 + 7 * index, "user": user, "session": f"{draw.getrandbits(48):012x}",
                 "action": draw.choice(ACTIONS), "url": f"/shop/{draw.choice(SECTIONS)}/item/{draw.randrange(5000)}",
                 "country": draw.choice(COUNTRIES), "agent": draw.choice(AGENTS), "duration_ms": draw.randrange(3000)}
        return f"{user}\t{json.dumps(event, separators=(',', ':'))}\n".encode()

    return [line(index) for index in range(DISTINCT_COUNT)]
