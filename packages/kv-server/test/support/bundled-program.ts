// A program that is bundled into one file, which is also that of its thread. It ends without closing its store.
import { isMainThread } from 'node:worker_threads';
import { httpApi } from '@grp/http-server';
import { openKv, serveKvThread } from '../../src/index.ts';

if (isMainThread) {
  const options = { bind: '127.0.0.1:0', dataDir: process.argv[2] ?? '', roles: [httpApi()] };
  const refusal = await openKv({ ...options, thread: true }).catch((error: { code: string }) => error.code);
  const kv = await openKv({ ...options, thread: new URL(import.meta.url) });
  const acknowledged = await Promise.all(Array.from({ length: 100 }, (_, at) => kv.put(`key/${at}`, '')));
  console.log(refusal, acknowledged.length);
  kv.put('late', '').catch(() => {});
  process.exit(0);
} else serveKvThread(httpApi);
