"""Reads from replicas with redis-py: reads.py CLUSTER_PORT"""

import sys

import redis

client = redis.RedisCluster(host="127.0.0.1", port=int(sys.argv[1]), read_from_replicas=True)
for _ in range(300):
    if (value := client.get("hot")) != b"value":
        sys.exit(f"GET gives {value!r}")
