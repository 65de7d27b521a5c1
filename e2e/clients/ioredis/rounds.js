// Rounds with ioredis: node rounds.js PLAIN_PORT
import { once } from "node:events";
import Redis from "ioredis";

const client = new Redis(Number(process.argv[2]), "127.0.0.1");
const listener = client.duplicate();
client.defineCommand("count", { numberOfKeys: 1, lua: "return redis.call('incr', KEYS[1])" });

function values(results) {
  return results.map(([error, value]) => {
    if (error) throw error;
    return value;
  });
}

async function play(name) {
  const [count, jobs] = [`{${name}}count`, `{${name}}jobs`];
  const replies = JSON.stringify([
    values(await client.pipeline().set(count, 1).get(count).exec()),
    values(await client.multi().incr(count).rpush(jobs, "job").exec()),
    await client.count(count),
    await client.blpop(jobs, 1),
    await Promise.all([once(listener, "message"), client.publish("ioredis", name)]),
  ]);
  return replies === JSON.stringify([["OK", "1"], [2, 1], 3, [jobs, "job"], [["ioredis", name], 1]]) ? "ok" : `wrong: ${replies}`;
}

await listener.subscribe("ioredis");
for (let number = 0; number < 1_000_000; number++) {
  console.log(await play(`ioredis:${number}`).catch((error) => `error: ${error.message}`));
}
