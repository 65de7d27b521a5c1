// BullMQ runs jobs of 100 kB that fail once and are retried: node jobs.js PLAIN_PORT
import { createHash } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";
import { Queue, Worker } from "bullmq";

const JOBS = 20;
const PAYLOAD_BYTES = 100_000;
const DEADLINE_MILLIS = 60_000;

const connection = { host: "127.0.0.1", port: Number(process.argv[2]) };
const payloads = Array.from({ length: JOBS }, (_, number) =>
  createHash("shake256", { outputLength: PAYLOAD_BYTES / 2 }).update(String(number)).digest("hex"),
);
/** @type {string[][]} The payload that each attempt of each job received. */
const attempts = payloads.map(() => []);

/** @type {(verdict: string) => never} */
function finish(verdict) {
  console.log(verdict);
  process.exit(verdict === "ok" ? 0 : 1);
}

/** @type {(job: import("bullmq").Job<{ number: number, payload: string }>) => Promise<string>} */
async function echo({ data, attemptsMade }) {
  attempts[data.number].push(data.payload);
  if (attemptsMade === 0) throw new Error("the first attempt fails");
  return data.payload;
}

/** @type {(queue: Queue) => Promise<string>} */
async function check(queue) {
  const options = { attempts: 2, backoff: { type: "fixed", delay: 1000 } };
  const jobs = await Promise.all(payloads.map((payload, number) => queue.add("echo", { number, payload }, options)));
  for (const [number, payload] of payloads.entries()) {
    while (!(await jobs[number].isCompleted())) await pause(50);
    const { returnvalue } = await queue.getJob(jobs[number].id);
    if (returnvalue !== payload) return `wrong: the result of job ${number} differs from its payload`;
    const [count, intact] = [attempts[number].length, attempts[number].filter((seen) => seen === payload).length];
    if (count !== 2 || intact !== 2) return `wrong: job ${number} had ${count} attempts, ${intact} with its payload`;
  }
  const left = await queue.getJobCountByTypes("waiting", "active", "delayed", "failed");
  return left === 0 ? "ok" : `wrong: ${left} jobs are left in the queue`;
}

/** @type {(error: Error) => never} */
const fail = (error) => finish(`error: ${error.message}`);

setTimeout(() => finish(`error: timed out; ${attempts.filter((seen) => seen.length < 2).length} of ${JOBS} jobs were not retried`), DEADLINE_MILLIS);
new Worker("jobs", echo, { connection, concurrency: 4 }).on("error", fail);
await check(new Queue("jobs", { connection }).on("error", fail)).then(finish, fail);
