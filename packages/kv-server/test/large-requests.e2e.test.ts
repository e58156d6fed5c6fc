// A node's HTTP API and its etcd port use the same allowance for large requests.
import { setTimeout as pause } from 'node:timers/promises';
import { createHost } from '@grp/host';
import { requestAllowance } from '@grp/host/internal';
import { httpApi } from '@grp/http-server';
import { connectKv } from '@grp/kv';
import { connectEtcd } from '@grp/kv/etcd';
import { swim } from '@grp/swim-server';
import { freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { kv } from '../src/index.ts';

test('while the allowance is used up, small writes succeed, and the clients retry large ones', async () => {
  const [base] = await freePorts(1, 9);
  const roles = [swim(), kv(), httpApi()];
  await using host = await createHost({ bind: `127.0.0.1:${base}`, dataDir: await temporaryFolder(), roles });
  await host.start();
  await host.ready();
  const { http, ports } = host.status();
  await using overHttp = connectKv({ servers: [`127.0.0.1:${ports['http']}`], timeoutMs: 60_000 });
  await using overGrpc = connectEtcd({ endpoints: [`127.0.0.1:${ports['kv']}`], timeoutMs: 60_000 });
  const clients = [overHttp, overGrpc];

  requestAllowance.take(requestAllowance.maxBytes);
  await Promise.all(clients.map((client) => client.put('small', 'x')));
  const large = clients.map((client) => client.put('large', 'x'.repeat(100_000)));
  // This is longer than a request waits on the HTTP API, so both ports have refused.
  expect(await Promise.race([...large, pause(5_500, 'waiting')])).toBe('waiting');
  requestAllowance.free(requestAllowance.maxBytes);
  await Promise.all(large);

  const body = `{"compare":[${'{},'.repeat(250_000)}{}]}`;
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(`${http}/v1/kv/txn`, { method: 'POST', headers, body });
  expect(await response.json()).toMatchObject({ error: { code: 'NODE_BODY_INVALID' } });
  await expect.poll(() => requestAllowance.usedBytes).toBe(0);
});
