"""redis-py sends a pipeline of 15 MB before it reads any of the 15 MB of replies: pipeline.py PLAIN_PORT"""

import random
import sys

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

PAIRS = 300
VALUE_BYTES = 50_000
TIMEOUT_SECONDS = 30


def check(port: int) -> str:
    # By default, redis-py sends the pipeline again after a timeout, which could hide a stall.
    client = redis.Redis(host="127.0.0.1", port=port, socket_timeout=TIMEOUT_SECONDS, retry=Retry(NoBackoff(), 0))
    pipeline = client.pipeline(transaction=False)
    expected: list[bool | bytes] = []
    for number in range(PAIRS):
        key, value = f"pipeline:{number}", random.Random(number).randbytes(VALUE_BYTES)
        pipeline.set(key, value).get(key)
        expected += [True, value]
    try:
        replies = pipeline.execute()
    except redis.RedisError as error:
        return f"error: {error!r}"
    right = sum(reply == wanted for reply, wanted in zip(replies, expected, strict=True))
    return "ok" if right == len(expected) else f"wrong: only {right} of {len(expected)} replies are right"


verdict = check(int(sys.argv[1]))
print(verdict)
sys.exit(0 if verdict == "ok" else 1)
