// Holds a lease, and blocks its event loop until its standard input has a byte. Argument: the URL of a server.
import { readSync, writeSync } from 'node:fs';
import { setDefaultCACertificates } from 'node:tls';
import { withResolvers } from '@grp/core/internal';
import { cert } from '@grp/testkit/certificate';
import { connectKv } from '../../src/index.ts';

setDefaultCACertificates([cert]);
let isBlocked = false;
const logger = { log: (_: string, event: string) => void (isBlocked && writeSync(1, `${event}\n`)) };
const loaded = withResolvers<unknown>();
process.on('worker', (thread) => thread.once('message', loaded.resolve));

const kv = connectKv({ servers: process.argv.slice(2), logger });
const lease = await kv.lease({ ttlMs: 6_000 });
await lease.keepWhileBlocked({ name: 'the report', limitMs: 600_000 });
await loaded.promise;

isBlocked = true;
writeSync(1, 'blocking\n');
readSync(0, Buffer.alloc(1));
writeSync(1, `lost: ${lease.isLost}\n`);
await kv.close();
