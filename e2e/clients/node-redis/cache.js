// node-redis serves a read from its client-side cache until another client writes the key: node cache.js PLAIN_PORT
import { setTimeout as pause } from "node:timers/promises";
import { BasicClientSideCache, createClient } from "redis";

const KEY = "node-redis:cached";
const DEADLINE_MILLIS = 30_000;

const socket = { host: "127.0.0.1", port: Number(process.argv[2]) };
let awaited = "the connections";

/** @type {(verdict: string) => never} */
function finish(verdict) {
  console.log(verdict);
  process.exit(verdict === "ok" ? 0 : 1);
}

/** @type {(error: Error) => never} */
const fail = (error) => finish(`error: ${error.message}`);

/** @type {() => Promise<string>} */
async function check() {
  // Entries never expire, and a reconnection is an error here, so only an invalidation can remove one.
  const cache = new BasicClientSideCache({ ttl: 0 });
  const writer = await createClient({ socket }).on("error", fail).connect();
  await writer.set(KEY, "0");
  const reader = await createClient({ socket, RESP: 3, clientSideCache: cache }).on("error", fail).connect();

  // The server forgets a key when it invalidates it. The later rounds show that a new read tracks the key again.
  for (let round = 0; round < 3; round++) {
    const [before, after] = [String(round), String(round + 1)];
    awaited = `a cached read of ${before}`;
    const first = await reader.get(KEY);
    const hits = cache.stats().hitCount;
    const second = await reader.get(KEY);
    if (first !== before || second !== before) return `wrong: read ${first} and ${second} instead of ${before}`;
    if (cache.stats().hitCount !== hits + 1) return `wrong: the cache did not serve a repeated read of ${before}`;

    awaited = `the other client's write of ${after}`;
    await writer.set(KEY, after);
    while ((await reader.get(KEY)) !== after) await pause(10);
  }
  return "ok";
}

setTimeout(() => finish(`error: timed out waiting for ${awaited}`), DEADLINE_MILLIS);
await check().then(finish, fail);
