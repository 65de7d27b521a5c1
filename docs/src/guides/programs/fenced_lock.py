"""Two workers update a balance, and one stalls beyond its lease. Usage: fenced_lock.py redis://HOST:PORT"""

import sys
import uuid

import redis

KEY = "example:balance"
client = redis.Redis.from_url(sys.argv[1], socket_timeout=15)


def select_for_update(lease_ms: int) -> tuple[int, int]:
    """Returns the fencing token and the balance."""
    token = client.execute_command("LOCK", KEY, uuid.uuid4().hex, lease_ms, "WAIT", 5000)
    if token is None:
        raise TimeoutError("somebody else still has the lock")
    return int(token), int(client.get(KEY))


def update(token: int, balance: int) -> str:
    """Writes and unlocks in one step. With a lost lock, it does neither."""
    transaction = client.pipeline()
    transaction.execute_command("WITHLOCK", KEY, token, "SET", KEY, balance)
    transaction.execute_command("UNLOCK", KEY, token)
    try:
        transaction.execute()
    except redis.ResponseError as error:
        if "LOCKLOST" not in str(error):
            raise
        return "has lost its lock"
    return f"wrote {balance}"


client.set(KEY, 100)
slow_token, slow_balance = select_for_update(lease_ms=200)
quick_token, quick_balance = select_for_update(lease_ms=10_000)
print("the later token is higher:", quick_token > slow_token)
print("the quick worker", update(quick_token, quick_balance - 30))
print("the slow worker", update(slow_token, slow_balance - 50))
