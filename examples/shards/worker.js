// One instance of a service. It counts the seconds of each shard that it owns.
import { setTimeout as sleep } from 'node:timers/promises';
import { connectKv } from '@grp/kv';
import { ownShards } from './shards.js';

const [, , member, server = '127.0.0.1:7953'] = process.argv;
if (member === undefined) {
  console.error('Usage: node worker.js NAME [SERVER]');
  process.exit(2);
}

const kv = connectKv({ servers: [server] });
const stop = new AbortController();
for (const name of ['SIGINT', 'SIGTERM']) process.once(name, () => stop.abort());

async function work({ shard, signal, token, condition, lost }) {
  const key = `seconds/${shard}`;
  let seconds = Number((await kv.get(key, { signal }))?.value ?? 0);
  console.log(`${member} takes shard ${shard} at ${seconds} seconds, with the token ${token}`);
  while (!signal.aborted) {
    await sleep(1_000);
    seconds++;
    await kv.txn({ if: [condition], do: [{ put: key, value: String(seconds) }] }, { signal: lost });
  }
  console.log(`${member} leaves shard ${shard} at ${seconds} seconds`);
}

try {
  await ownShards(kv, 'shards', { count: 8, member, signal: stop.signal }, work);
} finally {
  await kv.close();
}
