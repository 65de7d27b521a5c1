"""Celery runs jobs of 100 kB that fail once and are retried: jobs.py PLAIN_PORT"""

import os
import random
import sys
import threading
import time

from celery import Celery
from celery.signals import worker_ready

URL = f"redis://127.0.0.1:{sys.argv[1]}"
JOBS = 20
PAYLOAD_BYTES = 100_000
DEADLINE_SECONDS = 60

app = Celery("jobs", broker=URL, backend=URL)
app.conf.update(task_acks_late=True, worker_redirect_stdouts=False)
payloads = [random.Random(number).randbytes(PAYLOAD_BYTES // 2).hex() for number in range(JOBS)]
# The payload that each attempt of each job received.
attempts: list[list[str]] = [[] for _ in payloads]


class PlannedError(Exception):
    """The failure of a job's first attempt."""


@app.task(autoretry_for=(PlannedError,), max_retries=1, default_retry_delay=1)
def echo(number: int, payload: str) -> str:
    attempts[number].append(payload)
    if echo.request.retries == 0:
        raise PlannedError
    return payload


def check() -> str:
    deadline = time.monotonic() + DEADLINE_SECONDS
    results = [echo.delay(number, payload) for number, payload in enumerate(payloads)]
    for number, (result, payload) in enumerate(zip(results, payloads, strict=True)):
        # Celery takes any wait in a worker's process for a job that waits for another, and refuses it by default.
        if result.get(timeout=max(deadline - time.monotonic(), 1), disable_sync_subtasks=False) != payload:
            return f"wrong: the result of job {number} differs from its payload"
        if attempts[number] != [payload, payload]:
            return f"wrong: job {number} had {len(attempts[number])} attempts, {attempts[number].count(payload)} with its payload"
    return "ok"


def check_and_exit() -> None:
    try:
        verdict = check()
    except Exception as error:
        verdict = f"error: {error!r}; {sum(len(seen) < 2 for seen in attempts)} of {JOBS} jobs were not retried"
    print(verdict, flush=True)
    # The worker occupies the main thread, and `sys.exit` would end only this one.
    os._exit(0 if verdict == "ok" else 1)


@worker_ready.connect
def start_check(**_: object) -> None:
    threading.Thread(target=check_and_exit, daemon=True).start()


# The solo pool runs jobs in this process, so the check sees their attempts and no child outlives it.
app.Worker(pool="solo", loglevel="ERROR", quiet=True).start()
sys.exit("error: the worker stopped")
