// The log entry that changes the replication factor, in the bytes of format level 5.
import { expect, test } from 'vitest';
import { requestProblem } from '../../src/codec.ts';
import { encodeCommands } from '../../src/meta/commands.ts';
import { DfsMeta } from '../../src/meta/meta.ts';
import { replicationOf } from '../../src/meta/replication.ts';
import { blobId, Log } from '../support.ts';
import golden from './set-replicas-v5.json' with { type: 'json' };

const command = { kind: 'set-replicas', replicas: 3, blobs: [blobId(1), blobId(9)] } as const;
const all = ['n1', 'n2', 'n3'];

test('a new replication factor changes only the named versions, and survives a snapshot', () => {
  expect(Buffer.from(encodeCommands([command])).toString('hex')).toBe(golden.entry);
  const log = new Log();
  log.join(3);
  for (const number of [1, 2]) log.put('a', number, ['n1'], { replicas: 1, attributes: '{}' });
  const [first, second] = log.meta.state.files.get('a')?.versions ?? [];
  expect(log.do(command, command)).toEqual([{ kind: 'done' }, { kind: 'done' }]);
  const restored = new DfsMeta();
  restored.restore(log.meta.snapshot());
  for (const { state } of [log.meta, restored]) {
    expect(state.files.get('a')?.versions).toEqual([{ ...first, replicas: 3 }, second]);
    expect(state.deficient).toEqual(new Set([blobId(1)]));
  }
});

test.each([
  [{ replicas: 0 }, 'replicas must be 1 to 16'],
  [{ blobs: Array.from({ length: 1_001 }, () => blobId(1)) }, 'more than 1000 items'],
  [{ blobs: ['x'] }, 'a blob id is not 32 hex digits'],
])('a wrong request is refused (%#)', (wrong, problem) => {
  expect(requestProblem({ ...command, ...wrong })?.problem).toBe(problem);
});

test('only replicas on running servers count, and a put has some seconds for its last one', () => {
  const log = new Log();
  log.join(3);
  const countOn = (running: readonly string[], wallMs = 60_000) => replicationOf(log.meta.state, running, wallMs);
  const none = { single: 0, underReplicated: 0, unreadable: 0 };
  expect(countOn(all)).toEqual(none);
  log.put('a', 1, ['n1', 'n2'], { at: 1_000 });
  expect(countOn(all, 2_000)).toEqual({ ...none, replicasMin: 2 });
  expect(countOn(all)).toEqual({ ...none, replicasMin: 2, underReplicated: 1 });
  expect(countOn(['n1', 'n2'])).toEqual({ ...none, replicasMin: 2 });
  log.put('b', 2, ['n3'], { replicas: 1 });
  expect(countOn(all)).toMatchObject({ replicasMin: 1, single: 1, unreadable: 0 });
  expect(countOn(['n1', 'n2'])).toMatchObject({ replicasMin: 2, single: 1, unreadable: 1 });
});
