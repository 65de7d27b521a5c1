"""Writes the changes of 24 hours as JSON lines. Usage: changes_to_json.py STRATA_URL FILE START [END]

START and END are days or times, such as 2026-12-29 or 2026-12-29T06:00, in UTC. The password comes from SOURCE_PASSWORD.
"""

import json
import os
import sys
from base64 import b64encode
from datetime import UTC, datetime
from typing import BinaryIO

import redis
from change_stream import Event, connect, numbers, pages, run

LINE_START = b'{"id": "'


def millis(text: str) -> int:
    time = datetime.fromisoformat(text)
    return round(time.replace(tzinfo=time.tzinfo or UTC).timestamp() * 1000)


def time_of(milliseconds: int) -> str:
    return datetime.fromtimestamp(milliseconds / 1000, UTC).isoformat(timespec="milliseconds")


def line_of(event_id: bytes, event: Event) -> bytes:
    try:
        fields = {"fields": {name.decode(): value.decode() for name, value in event.items()}}
    except UnicodeDecodeError:
        fields = {"fields_base64": {b64encode(name).decode(): b64encode(value).decode() for name, value in event.items()}}
    return json.dumps({"id": event_id.decode(), **fields}).encode() + b"\n"


def resume(file: BinaryIO, start: int, end: int) -> bytes:
    """Returns the id of the last whole line, and removes the half line that a crash may have left."""
    after, length = b"%d-0" % start, 0
    file.seek(0)
    for number, line in enumerate(file, 1):
        if line.isspace():
            continue
        if not LINE_START.startswith(line[: len(LINE_START)]):
            sys.exit(f"{file.name} holds something else in line {number}: name a new file")
        if line.endswith(b"\n"):
            after, length = line.split(b'"', 4)[3], file.tell()
    if not start <= numbers(after)[0] < end:
        sys.exit(f"{file.name} holds the changes of another time: name a new file")
    file.truncate(length)
    if length:
        print(f"resuming after {time_of(numbers(after)[0])}; for another START, name a new file", file=sys.stderr)
    return after


def export(url: str, path: str, start_text: str, end_text: str = "") -> None:
    source, start = connect(url, "SOURCE_PASSWORD"), millis(start_text)
    end = millis(end_text) if end_text else start + 86_400_000
    if end <= start:
        sys.exit("END must be later than START")
    with open(path, "a+b") as file:
        try:
            for page, last in pages(source, resume(file, start, end)):
                file.writelines(line_of(event_id, event) for event_id, event in page if numbers(event_id)[0] < end)
                file.flush()
                if numbers(last)[0] >= end:
                    return os.fsync(file.fileno())
        except redis.ResponseError as error:
            if not str(error).startswith("CHANGESLOST"):
                raise
            earliest = time_of(numbers(str(error).encode().split()[1])[0] + 1)
            sys.exit(f"CHANGESLOST: changes before {earliest} are not kept; give that time as START, with a new file")


if len(sys.argv) not in (4, 5):
    sys.exit(__doc__)
run(lambda: export(*sys.argv[1:]))
