import { text } from 'node:stream/consumers';
import { createHost } from '@grp/host';
import { httpApi } from '@grp/http-server';
import { httpTransport } from '@grp/kv/internal';
import { kv } from '@grp/kv-server';
import { swim } from '@grp/swim-server';
import { freePorts } from '@grp/testkit/free-ports';
import { slowProxy } from '@grp/testkit/slow-proxy';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';

test('a client of the key-value store sees a long request and a long response advance', async () => {
  const [port = 0] = await freePorts(1, 20);
  const dataDir = await temporaryFolder();
  const host = await createHost({ name: 'a', bind: `127.0.0.1:${port}`, dataDir, roles: [swim(), kv(), httpApi()] });
  onTestFinished(() => host.stop({ leave: false }));
  await host.start();
  await host.ready();
  const line = await slowProxy(port + 7);

  const [key, value] = [btoa('key'), btoa('v'.repeat(600_000))];
  for (const [name, body] of Object.entries({ put: { key, value }, range: { key } })) {
    let count = 0;
    line.isSlow = true;
    const options = { signal: new AbortController().signal, onProgress: () => void (line.isSlow = ++count < 3) };
    await text(await httpTransport().post(line.address, `/v1/kv/${name}`, body, options));
    expect([name, line.isSlow]).toEqual([name, false]);
  }

  const unknown = await fetch(`http://${line.address}/v1/kv/status`, { headers: { 'grp-attempt': 'lost' } });
  expect(await unknown.json()).toMatchObject({ keys: 1, advances: false });
});
