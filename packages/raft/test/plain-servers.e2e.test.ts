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

test('it gets the commands, and the group uses no feature that it cannot read', async () => {
  const [folder, ports] = await Promise.all([temporaryFolder(), freePorts(2)]);
  const errors: GrpError[] = [];
  await using leader = await openRaft({
    id: 'a',
    group: 'g',
    servers: { a: `127.0.0.1:${ports[0]}` },
    dataDir: join(folder, 'a'),
    stateMachine: { apply: () => null, snapshot: () => new Map([[1, 2]]), restore() {} },
    onError: (error) => errors.push(error),
  });
  await leader.propose('first');

  const clock = systemClock();
  const log = await openLog({ disk: nodeDisk(join(folder, 'b')), clock });
  const port = await openNetwork({ bind: `127.0.0.1:${ports[1]}` });
  const network = new RaftNetwork({ streams: port.streams, clock, logger: silentLogger });
  const applied: string[] = [];
  const apply = (command: Uint8Array) => (applied.push(Buffer.from(command).toString()), new Uint8Array(0));
  const stateMachine = { apply, snapshot: () => [], restore() {} };
  const plain = createRaft({ log, network }, { id: 'b', group: 'g', address: port.self, stateMachine });
  onTestFinished(async () => {
    await plain.stop();
    network.close();
    await Promise.all([log.close(), port.close()]);
  });
  await plain.start();
  await leader.change([{ type: 'add-learner', id: 'b', address: port.self }]);
  await expect.poll(() => applied).toEqual(['"first"']);

  leader.raft.snapshot();
  await expect.poll(() => errors[0]?.message).toMatch(/has a Map/);
  await leader.propose('second');
  await expect.poll(() => applied).toEqual(['"first"', '"second"']);
});
