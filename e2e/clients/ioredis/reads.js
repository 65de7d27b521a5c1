// Reads from replicas with ioredis: node reads.js CLUSTER_PORT
import assert from "node:assert/strict";
import Redis from "ioredis";

const client = new Redis.Cluster([{ host: "127.0.0.1", port: Number(process.argv[2]) }], { scaleReads: "all" });
for (let number = 0; number < 300; number++) {
  assert.equal(await client.get("hot"), "value");
}
client.disconnect();
