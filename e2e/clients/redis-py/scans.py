"""Scans on the cluster port: scans.py CLUSTER_PORT KEYS

KEYS is the number of keys in the cluster. One client lives throughout, and takes turns with new ones.
"""

import functools
import itertools
import logging
import sys

import redis

logging.disable()  # redis-py 4 logs a traceback for each retry

PORT, KEYS = map(int, sys.argv[1:])


def connect():
    # By default, redis-py 4.3 cannot reload its map while the first node of that map is down.
    return redis.RedisCluster(host="127.0.0.1", port=PORT, decode_responses=True, dynamic_startup_nodes=False)


for get_client in itertools.cycle([functools.cache(connect), connect]):
    try:
        found = set(get_client().scan_iter(count=50))
        print("ok" if len(found) == KEYS else f"wrong: {len(found)} of {KEYS} keys", flush=True)
    except Exception as error:  # redis-py 4 raises built-in errors too when a node is gone
        print(f"error: {error!r}", flush=True)
