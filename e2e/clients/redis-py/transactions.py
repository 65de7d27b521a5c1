"""redis-py's default pipeline and its WATCH helper take keys without hash tags: transactions.py PLAIN_PORT"""

import sys

import redis

ROUNDS = 500


def move_one(pipeline: redis.client.Pipeline) -> None:
    source, target = (int(str(pipeline.get(key))) for key in ("source", "target"))
    pipeline.multi()
    pipeline.set("source", source - 1)
    pipeline.set("target", target + 1)


def check(port: int) -> str:
    client = redis.Redis(host="127.0.0.1", port=port, decode_responses=True)
    client.mset({"source": ROUNDS, "target": 0})
    for number in range(ROUNDS):
        client.transaction(move_one, "source", "target")
        replies = client.pipeline().get("source").get("target").rpush(f"log:{number}", "moved").execute()
        if replies != [str(ROUNDS - number - 1), str(number + 1), 1]:
            return f"wrong: round {number} gave {replies}"
    return "ok"


verdict = check(int(sys.argv[1]))
print(verdict)
sys.exit(0 if verdict == "ok" else 1)
