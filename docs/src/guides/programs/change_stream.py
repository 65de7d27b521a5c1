"""What the consumers of the change stream share: connections, the reading loop, and retries."""

import os
import sys
import time
from collections.abc import Callable, Iterator
from urllib.parse import urlsplit

import redis

STREAM = "__changes__"
Event = dict[bytes, bytes]


def connect(url: str, password_variable: str, database: int = 0) -> redis.Redis:
    parts = urlsplit(url)
    if parts.scheme not in ("redis", "rediss") or not parts.hostname or parts.path.strip("/") or "db=" in parts.query:
        sys.exit("write a server as redis://[USER@]HOST:PORT, or rediss:// for TLS, without a database")
    if parts.password is not None or "password=" in parts.query:
        sys.exit(f"other processes can read a password in a URL: put it into {password_variable}")
    return redis.Redis.from_url(url, db=database, password=os.environ.get(password_variable), socket_timeout=60)


def position(source: redis.Redis) -> bytes:
    """An id that lies behind all acknowledged writes, and before all later ones."""
    try:
        return bytes(source.xinfo_stream(STREAM)["last-generated-id"])
    except redis.ResponseError as error:
        if "no such key" in str(error) or "WRONGTYPE" in str(error):
            sys.exit("the table has no change stream: set spec.changes, or --changes of a standalone node")
        raise


def pages(source: redis.Redis, after: bytes) -> Iterator[tuple[list[tuple[bytes, Event]], bytes]]:
    """Yields the next events and the id to resume from, for ever. That id moves on while the table is idle, too."""
    # Without a stream, XREAD would read an ordinary key.
    position(source)
    while True:
        reply = source.xread({STREAM: after}, count=1000, block=5000)
        if not reply:
            # Only a read without BLOCK proves that no event lies before the new position.
            latest = position(source)
            reply = source.xread({STREAM: after}, count=1000)
            after = max(after, latest, key=numbers)
        events = reply[0][1] if reply else []
        after = events[-1][0] if events else after
        yield events, after


def numbers(event_id: bytes) -> list[int]:
    return [int(part) for part in event_id.split(b"-")]


def run(consumer: Callable[[], None]) -> None:
    """Starts a consumer again after each temporary failure. It must resume from what it has stored."""
    while True:
        try:
            return consumer()
        except redis.AuthenticationError as error:
            sys.exit(f"cannot log in: {error}")
        except (redis.RedisError, OSError, ValueError) as error:
            is_broken = isinstance(error, redis.ConnectionError | redis.TimeoutError | redis.WatchError)
            if not is_broken and not any(sign in str(error) for sign in ("try again", "not executed", "UNKNOWN")):
                sys.exit(str(error))
            print(f"retrying: {error}", file=sys.stderr)
            time.sleep(1)
