import { randomBytes } from 'node:crypto';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createSocket, type Socket } from 'node:dgram';
import { createServer, type RequestListener, type Server } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { createNode } from '@grp/node';
import { afterEach, expect, test } from 'vitest';
import { cert, key } from '@grp/testkit/certificate';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { checkPorts } from '../src/commands/doctor/network.ts';
import { checkPeer, checkSkew } from '../src/commands/doctor/peer.ts';
import { grp } from './support/run.ts';

const open: (Server | Socket)[] = [];
afterEach(() => {
  for (const one of open.splice(0)) one.close();
});

/** A host whose clock is wrong by so much, as its HTTP API shows; returns the port of a swim that would be below it. */
async function hostWithClock(aheadMs: number, isSecure = false): Promise<number> {
  const respond: RequestListener = (_, response) => {
    response.sendDate = false;
    response.setHeader('date', new Date(Date.now() + aheadMs).toUTCString());
    response.end();
  };
  const server = isSecure ? createSecureServer({ cert, key }, respond) : createServer(respond);
  open.push(server);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return (server.address() as AddressInfo).port - 7;
}

test.each([
  [0, 'ok', /agrees/],
  [60_000, 'warning', /ahead of ours by (59|60) s/],
  [-60_000, 'warning', /behind ours by (59|60) s/],
])('a clock that is %i ms ahead: %s', async (aheadMs, status, message) => {
  const finding = await checkSkew('127.0.0.1', await hostWithClock(aheadMs), 5_000);
  expect(finding.status).toBe(status);
  expect(finding.message).toMatch(message);
});

test('the clock of a host that speaks HTTPS is compared, whoever signed its certificate', async () => {
  const finding = await checkSkew('127.0.0.1', await hostWithClock(3_600_000, true), 5_000);
  expect(finding).toMatchObject({
    status: 'warning',
    message: expect.stringMatching(/ahead of ours by (3599|3600) s/),
  });
});

test('without HTTP clocks are not compared', async () => {
  expect(await checkSkew('127.0.0.1', 1, 2_000)).toMatchObject({
    status: 'ok',
    message: expect.stringContaining('not'),
  });
});

test('the clock is not compared if the port of a peer leaves no room for an HTTP API', async () => {
  expect(await checkSkew('127.0.0.1', 65_529, 2_000)).toMatchObject({
    status: 'ok',
    message: expect.stringContaining('not compared'),
  });
});

test('a base port that leaves no room for the other ports is a problem', async () => {
  const flags = ['--bind', '127.0.0.1:65529', '--data-dir', await temporaryFolder(), '--json'];
  const { code, lines } = await grp('doctor', ...flags);
  const finding = { check: 'ports', status: 'problem', message: expect.stringContaining('no room') };
  expect(lines).toMatchObject([{ checks: expect.arrayContaining([expect.objectContaining(finding)]) }]);
  expect(code).toBe(1);
  expect((await checkPorts('127.0.0.1', 65_528)).status).not.toBe('problem');
});

test.each([undefined, 'staging'])(
  'a peer with a cluster key and the label %s responds to a doctor that has both',
  async (label) => {
    const [clusterKey, keyFile] = [randomBytes(32), join(mkdtempSync(join(tmpdir(), 'grp-doctor-')), 'key')];
    writeFileSync(keyFile, clusterKey.toString('base64'), { mode: 0o600 });
    await using node = await createNode({ roles: ['swim', 'gms'], bind: '127.0.0.1:0', keyFile, label });
    await node.start();
    const findings = await checkPeer(`127.0.0.1:${node.status().ports.swim}`, 10_000, 4, clusterKey, label);
    const { swim, gms } = node.status().ports;
    expect(findings.filter(({ check }) => check !== 'clock-skew').map(({ message }) => message)).toEqual([
      `TCP reaches 127.0.0.1:${swim} (swim).`,
      `UDP reaches 127.0.0.1:${swim} (swim), also with 1200 bytes.`,
      `TCP reaches 127.0.0.1:${gms} (gms).`,
      `UDP reaches 127.0.0.1:${gms} (gms), also with 1200 bytes.`,
    ]);
  },
);

test('a path that carries short datagrams alone is found', async () => {
  const socket = createSocket('udp4');
  open.push(socket);
  socket.on('message', (bytes, { port }) => {
    if (bytes.length < 1_000) socket.send('pong', port, '127.0.0.1');
  });
  await new Promise<void>((resolve) => socket.bind(0, '127.0.0.1', resolve));
  const findings = await checkPeer(`127.0.0.1:${socket.address().port}`, 500);
  expect(findings.find(({ check }) => check === 'peer-udp')).toMatchObject({
    status: 'problem',
    message: expect.stringContaining('not to one of 1200 bytes'),
    fix: expect.stringContaining('MTU'),
  });
});
