"""Keeps a Redis in step with a table. Usage: cache_in_step.py STRATA_URL CACHE_URL

The Redis must be empty at first. Passwords come from SOURCE_PASSWORD and CACHE_PASSWORD.
"""

import sys
from itertools import groupby, islice

import redis
from change_stream import Event, connect, pages, position, run
from redis.crc import key_slot

# This key of the cache has the id to resume from. It is empty during a rebuild.
ID_KEY = b"__changes__:id"
DATABASES = range(16)
REMOVE = {b"hash": "HDEL", b"set": "SREM", b"zset": "ZREM"}
Command = tuple[str | bytes | int, ...]


def replay(key: bytes, events: list[Event]) -> list[Command]:
    commands: list[Command] = []
    for event in events:
        kind = event[b"type"]
        if event.get(b"whole") != b"0":
            commands.append(("SET", key, event[b"value"]) if kind == b"string" else ("DEL", key))
        commands += [(REMOVE[kind], key, name[4:]) for name in event if name.startswith(b"del:")]
        puts = [(name[4:], value) for name, value in event.items() if name.startswith(b"put:")]
        if puts and kind == b"hash":
            commands.append(("HSET", key, *(word for pair in puts for word in pair)))
        elif puts and kind == b"zset":
            commands.append(("ZADD", key, *(word for member, score in puts for word in (score, member))))
        elif puts:
            commands.append(("SADD", key, *(member for member, _ in puts)))
    # Only the last expire time counts: an earlier one may be over by now.
    return commands + ([("PEXPIREAT", key, events[-1][b"expires"])] if b"expires" in events[-1] else [])


class Follower:
    def __init__(self, source_url: str, cache_url: str) -> None:
        self.sources = [connect(source_url, "SOURCE_PASSWORD", database) for database in DATABASES]
        self.caches = [connect(cache_url, "CACHE_PASSWORD", database) for database in DATABASES]
        self.stored = self.caches[0].get(ID_KEY)

    def follow(self) -> None:
        after = self.stored
        if after is None and any(cache.dbsize() for cache in self.caches):
            sys.exit("the cache holds other data, which a rebuild would delete: name an empty Redis")
        while True:
            try:
                self.follow_until_reset(after or self.rebuild())
            except redis.ResponseError as error:
                if not str(error).startswith("CHANGESLOST"):
                    raise
                print(error, file=sys.stderr)
            after = None

    def follow_until_reset(self, after: bytes) -> None:
        for page, last in pages(self.sources[0], after):
            changed: dict[tuple[int, bytes], list[Event]] = {}
            for event_id, event in page:
                if event[b"op"] == b"reset":
                    return
                if b"slots" in event:
                    self.commit(self.apply(changed), after)
                    self.flush(event)
                    changed.clear()
                elif event[b"key"] != ID_KEY:
                    place = int(event[b"db"]), event[b"key"]
                    changed[place] = [*changed.get(place, []), event] if event.get(b"whole") == b"0" else [event]
                after = event_id
            self.commit(self.apply(changed), last)

    def rebuild(self) -> bytes:
        start = position(self.sources[0])
        print("reading all keys", file=sys.stderr)
        self.commit([("FLUSHALL",)], b"")
        for database, source in enumerate(self.sources):
            keys = source.scan_iter(count=500)
            while some := list(islice(keys, 500)):
                self.commit([("SELECT", database), *self.read(database, some)], b"")
        self.commit([], start)
        return start

    def apply(self, changed: dict[tuple[int, bytes], list[Event]]) -> list[Command]:
        commands: list[Command] = []
        for database, places in groupby(sorted(changed), key=lambda place: place[0]):
            commands.append(("SELECT", database))
            unknown = []
            for _, key in places:
                if self.can_replay(database, changed[database, key][0]):
                    commands += replay(key, changed[database, key])
                else:
                    unknown.append(key)
            commands += self.read(database, unknown)
        return commands

    def can_replay(self, database: int, first: Event) -> bool:
        key, kind = first[b"key"], first[b"type"]
        if b"whole" not in first or kind == b"stream":
            return kind == b"none"
        # A patch needs its key, which may have expired here, or was read with a later type. PERSIST keeps it until the commit.
        return first[b"whole"] == b"1" or bool(self.caches[database].pipeline().persist(key).type(key).execute()[1] == kind)

    def read(self, database: int, keys: list[bytes]) -> list[Command]:
        """Copies keys as they are now. One that changes between these reads has a later event."""
        reads = self.sources[database].pipeline(transaction=False)
        for key in keys:
            reads.type(key)
        for key, kind in zip(keys, reads.execute(), strict=True):
            # Redis before 7.4 cannot restore a hash with expiring fields.
            reads.execute_command("HGETALL" if kind == b"hash" else "DUMP", key).execute_command("PEXPIRETIME", key)
        replies = reads.execute(raise_on_error=False)
        for reply in replies:
            if isinstance(reply, Exception) and not str(reply).startswith("WRONGTYPE"):
                raise reply
        commands: list[Command] = []
        for key, value, expires in zip(keys, replies[::2], replies[1::2], strict=True):
            commands.append(("RESTORE", key, 0, value, "REPLACE") if isinstance(value, bytes) else ("DEL", key))
            if isinstance(value, dict) and value:
                commands.append(("HSET", key, *(word for pair in value.items() for word in pair)))
            if expires > 0:
                commands.append(("PEXPIREAT", key, expires))
        return commands

    def flush(self, event: Event) -> None:
        """Needs no transaction: after a crash, the event comes again."""
        first, last = map(int, event[b"slots"].split(b"-"))
        for cache in [self.caches[int(event[b"db"])]] if b"db" in event else self.caches:
            keys = (key for key in cache.scan_iter(count=500) if key != ID_KEY and first <= key_slot(key) <= last)
            while some := list(islice(keys, 500)):
                cache.unlink(*some)

    def commit(self, commands: list[Command], last: bytes) -> None:
        transaction = self.caches[0].pipeline(transaction=True)
        transaction.watch(ID_KEY)
        if self.caches[0].get(ID_KEY) != self.stored:
            raise redis.WatchError("the cache was emptied, or has gone back to an older state")
        transaction.multi()
        for command in [*commands, ("SELECT", 0), ("SET", ID_KEY, last)]:
            transaction.execute_command(*command)
        for reply in transaction.execute(raise_on_error=False):
            if isinstance(reply, Exception):
                # Redis has no rollback.
                self.caches[0].set(ID_KEY, b"")
                sys.exit(f"the cache refuses a change, and will be rebuilt at the next start: {reply}")
        self.stored = last


if len(sys.argv) != 3:
    sys.exit(__doc__)
run(lambda: Follower(sys.argv[1], sys.argv[2]).follow())
