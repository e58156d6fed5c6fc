// A server of `createRaft`, which knows no format levels, in a new group of `openRaft`.
import { join } from 'node:path';
import { silentLogger, systemClock, type GrpError } from '@grp/core';
import { openLog } from '@grp/storage';
import { nodeDisk } from '@grp/storage/node';
import { freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { openNetwork } from '@grp/transport-udp';
import { expect, onTestFinished, test } from 'vitest';
import { createRaft, RaftNetwork } from '../src/index.ts';
import { openRaft } from '../src/nodejs/index.ts';

/** A leader whose snapshots need level 4, and a plain learner that has the first command. */
async function open() {
  const [folder, ports] = await Promise.all([temporaryFolder(), freePorts(2)]);
  const errors: GrpError[] = [];
  const events: string[] = [];
  const leader = await openRaft({
    id: 'a',
    group: 'g',
    servers: { a: `127.0.0.1:${ports[0]}` },
    dataDir: join(folder, 'a'),
    stateMachine: { apply: () => null, snapshot: () => new Map([[1, 2]]), restore() {} },
    onError: (error) => errors.push(error),
    logger: { log: (_, event) => void events.push(event) },
  });
  onTestFinished(() => leader.close());
  await leader.propose('first');

  const clock = systemClock();
  const log = await openLog({ disk: nodeDisk(join(folder, 'b')), clock });
  const port = await openNetwork({ bind: `127.0.0.1:${ports[1]}` });
  const network = new RaftNetwork({ streams: port.streams, clock, logger: silentLogger });
  const applied: string[] = [];
  const apply = (command: Uint8Array) => (applied.push(Buffer.from(command).toString()), new Uint8Array(0));
  const stateMachine = { apply, snapshot: () => [], restore() {} };
  const plain = createRaft({ log, network }, { id: 'b', group: 'g', address: port.self, stateMachine });
  const stop = async () => {
    await plain.stop();
    network.close();
    await Promise.all([log.close(), port.close()]);
  };
  onTestFinished(stop);
  await plain.start();
  const add = () => leader.change([{ type: 'add-learner', id: 'b', address: port.self }]);
  await add();
  await expect.poll(() => applied).toEqual(['"first"']);
  return { leader, errors, events, applied, add, stop };
}

test('it gets the commands, and the group uses no feature that it cannot read', async () => {
  const { leader, errors, applied } = await open();
  leader.raft.snapshot();
  await expect.poll(() => errors[0]?.message).toMatch(/has a Map/);
  await leader.propose('second');
  await expect.poll(() => applied).toEqual(['"first"', '"second"']);
});

test('the group also uses no such feature while it is down', async () => {
  const { leader, errors, stop } = await open();
  await stop();
  leader.raft.snapshot();
  await expect.poll(() => errors[0]?.message, { timeout: 20_000 }).toMatch(/has a Map/);
});

test('it is kept out once the group has used such a feature, also on an old connection', async () => {
  const { leader, events, applied, add } = await open();
  await leader.change([{ type: 'remove', id: 'b' }]);
  leader.raft.snapshot();
  await expect.poll(() => leader.raft.status().snapshotIndex, { timeout: 20_000 }).toBeGreaterThan(0);

  await add();
  await expect.poll(() => events, { timeout: 20_000 }).toContain('raft.kept-out');
  expect(applied).toEqual(['"first"']);
});
