"""Rounds with redis-py: rounds.py plain|cluster|asyncio PLAIN_PORT CLUSTER_PORT"""

import asyncio
import inspect
import sys

import redis
import redis.asyncio

KIND, PLAIN_PORT, CLUSTER_PORT = sys.argv[1:]


async def result(call):
    """Lets one round serve the blocking clients and the asynchronous one."""
    return await call if inspect.isawaitable(call) else call


async def play(client, listener, name):
    count, jobs = f"{{{name}}}count", f"{{{name}}}jobs"
    replies = [
        await result(client.pipeline(transaction=False).set(count, 1).get(count).execute()),
        await result(client.pipeline(transaction=True).incr(count).rpush(jobs, "job").execute()),
        await result(client.register_script("return redis.call('incr', KEYS[1])")(keys=[count])),
        list(await result(client.blpop([jobs], 1)) or []),
    ]
    await result(client.publish(KIND, name))
    while (message := await result(listener.get_message(timeout=5))) and message["data"] != name:
        pass
    if not message:
        return "error: no message arrived"
    return "ok" if replies == [[True, "1"], [2, 1], 3, [jobs, "job"]] else f"wrong: {replies}"


async def main():
    connect, port = {
        "plain": (redis.Redis, PLAIN_PORT),
        "cluster": (redis.RedisCluster, CLUSTER_PORT),
        "asyncio": (redis.asyncio.Redis, PLAIN_PORT),
    }[KIND]
    client = connect(host="127.0.0.1", port=int(port), decode_responses=True)
    listener = client.pubsub(host="127.0.0.1", port=int(port)) if KIND == "cluster" else client.pubsub()
    await result(listener.subscribe(KIND))
    await result(listener.get_message(timeout=5))
    for number in range(1_000_000):
        try:
            print(await play(client, listener, f"{KIND}:{number}"), flush=True)
        except (redis.RedisError, redis.exceptions.RedisClusterException) as error:
            print(f"error: {error!r}", flush=True)


asyncio.run(main())
