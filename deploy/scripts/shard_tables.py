#!/usr/bin/env python3
"""Print the tables that belong to one shard.

See "Finding a shard's tables" in deploy/docs/runbooks.md.
"""

import argparse
import re
import sys
import zlib
from pathlib import Path

SLOTS = 256


def parse_slots(text: str) -> range:
    """Return the slots in a range such as `32-63`, or the single slot `32`."""
    if match := re.fullmatch(r"([0-9]{1,3})(?:-([0-9]{1,3}))?", text):
        first = int(match[1])
        last = int(match[2] or first)
        if first <= last < SLOTS:
            return range(first, last + 1)
    raise argparse.ArgumentTypeError(f"give a range within 0-{SLOTS - 1}, such as 32-63")


def main() -> None:
    """Print the ids in the file whose slots are in the range."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("file", type=Path, help="a file with one table id on each line")
    parser.add_argument("slots", type=parse_slots, help="as `seatwarden shards` shows them")
    arguments = parser.parse_args()
    try:
        text = arguments.file.read_text("utf-8-sig")
    except OSError as error:
        sys.exit(f"Cannot read {arguments.file}: {error.strerror}")
    except UnicodeDecodeError:
        sys.exit(f"Cannot read {arguments.file}: save it as UTF-8")

    # Tools such as psql pad their lines, and a space would change the slot.
    table_ids = [line.strip() for line in text.splitlines() if line.strip()]
    try:
        with open(sys.stdout.fileno(), "w", encoding="utf-8", closefd=False) as output:
            for table_id in table_ids:
                if zlib.crc32(table_id.encode()) % SLOTS in arguments.slots:
                    output.write(f"{table_id}\n")
    except OSError as error:
        sys.exit(f"Cannot write the list: {error.strerror}")


if __name__ == "__main__":
    main()
