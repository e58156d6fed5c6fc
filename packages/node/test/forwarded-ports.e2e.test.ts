// A node on 127.0.0.2 behind port forwarding on 127.0.0.3, whose advertised base port differs from its own.
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import { Worker } from 'node:worker_threads';
import { freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { Node } from '../src/node.ts';
import { fetchRaftStatus, startNode } from './support/raft-nodes.ts';

const [raft, chat] = [4, 5];
const longWait = { timeout: 30_000 };

/** @param isLazy it connects only when bytes come, so the node cannot test it, as with a NAT without hairpinning */
async function forward(outer: number, inner: number, isLazy = false): Promise<{ readonly endedCount: number }> {
  const seen = { endedCount: 0 };
  const server = createServer({ noDelay: true }, (socket) => {
    socket.on('close', () => seen.endedCount++);
    const pass = (first?: Buffer): void => {
      const onward = connect({ port: inner, host: '127.0.0.2', noDelay: true });
      if (first !== undefined) onward.write(first);
      pipeline(socket, onward, socket, () => {});
    };
    if (isLazy) socket.on('error', () => {}).once('data', pass);
    else pass();
  });
  await once(server.listen(outer, '127.0.0.3'), 'listening');
  onTestFinished(() => void server.close());
  return seen;
}

async function leaderAddressAt(node: Node): Promise<unknown> {
  return ((await fetchRaftStatus(node))['servers'] as { client: string }[] | undefined)?.[0]?.client;
}

describe.runIf(process.platform === 'linux')('clients are sent to the port that is forwarded', () => {
  test.each([
    ['the node itself', false],
    ['another server', true],
  ])('if %s can test it, also after the forwarding has changed', async (_, isLazy) => {
    const [inner = 0, outer = 0, other] = await freePorts(3, 9);
    const toRaft = await forward(outer + raft, inner + raft, isLazy);
    await forward(inner + chat, inner + chat);
    const [bind, advertise] = [`127.0.0.2:${inner}`, `127.0.0.3:${outer}`];
    const a = await startNode({ name: 'a', roles: ['chat'], bind, advertise, dataDir: await temporaryFolder() });
    await expect.poll(() => toRaft.endedCount, longWait).toBeGreaterThan(0); // its own test
    const b = await startNode({
      name: 'b',
      roles: ['chat'],
      bind: `127.0.0.1:${other}`,
      join: [advertise],
      neverVote: true,
      dataDir: await temporaryFolder(),
    });

    await expect.poll(() => leaderAddressAt(b), longWait).toBe(`127.0.0.3:${inner + chat}`);
    await expect.poll(() => leaderAddressAt(a), longWait).toBe(`127.0.0.3:${(isLazy ? outer : inner) + chat}`);

    await forward(outer + chat, inner + chat);
    for (const node of [a, b]) {
      await expect.poll(() => leaderAddressAt(node), longWait).toBe(`127.0.0.3:${outer + chat}`);
    }
  });

  test('and not to the same port of another node, while clients connect to this one', async () => {
    const [inner = 0, outer = 0] = await freePorts(2, 9);
    await forward(outer + raft, inner + raft);
    // In a thread, because the node sees all connections that its own thread accepts.
    const program = `
      const [net, { parentPort, workerData: port }] = [require('node:net'), require('node:worker_threads')];
      const visit = () => net.connect(port, '127.0.0.2').on('error', () => {});
      net.createServer((socket) => {
        socket.resume().on('close', () => parentPort.postMessage('tested'));
        visit().end(); // a health check
        visit().write('PRI');
      }).listen(port, '127.0.0.3');`;
    const otherNode = new Worker(program, { eval: true, workerData: inner + chat });
    onTestFinished(async () => void (await otherNode.terminate()));
    const tested = once(otherNode, 'message');

    const [bind, advertise] = [`127.0.0.2:${inner}`, `127.0.0.3:${outer}`];
    const a = await startNode({ name: 'a', roles: ['chat'], bind, advertise, dataDir: await temporaryFolder() });
    await tested;
    expect(await leaderAddressAt(a)).toBe(`127.0.0.3:${outer + chat}`);
  });

  test("except for etcd's port, if it listens beside an HTTP API that is not behind the NAT", async () => {
    const [inner = 0, outer = 0] = await freePorts(2, 10);
    const [bind, advertise, http] = [`127.0.0.2:${inner}`, `127.0.0.3:${outer}`, `127.0.0.2:${inner + 7}`];
    const a = await startNode({ name: 'a', roles: ['kv'], bind, advertise, http, dataDir: await temporaryFolder() });
    const etcd = `127.0.0.2:${a.status().ports['kv']}`;
    const members = async () => (await fetch(`http://${etcd}/v3/cluster/member/list`, { method: 'POST' })).text();
    await expect.poll(members, longWait).toContain(etcd);
  });
});
