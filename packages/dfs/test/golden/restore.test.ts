// The log entries of a restore, in the bytes of format level 6.
import { expect, test } from 'vitest';
import { requestProblem } from '../../src/codec.ts';
import { encodeCommands } from '../../src/meta/commands.ts';
import { DfsMeta } from '../../src/meta/meta.ts';
import { Log, putOf } from '../support.ts';
import golden from './restore-v6.json' with { type: 'json' };

const advance = { kind: 'advance', position: 1_000 } as const;
const put = putOf({ requestId: 'p', restoredVersion: 70 });
const remove = { kind: 'remove', name: 'b', requestId: 'r', at: 5, restoredVersion: 80 } as const;

test('the commands of a restore keep their bytes', () => {
  expect(Buffer.from(encodeCommands([advance, put, remove])).toString('hex')).toBe(golden.entry);
  expect(requestProblem({ ...advance, position: 1e15 })?.problem).toContain('position must be');
});

test('an old number returns only below the position, and above the newest version of its file', () => {
  const log = new Log();
  log.join(2);
  const putAs = (restoredVersion?: number) => log.put('a', log.index, ['n1', 'n2'], { restoredVersion });
  expect([putAs(70).kind, log.one({ ...remove, requestId: 'early' }).kind]).toEqual(['conflict', 'conflict']);

  log.do(advance, { ...advance, position: 5 });
  expect([putAs(70), putAs(70), putAs(69), log.one(remove), putAs(), putAs(900)]).toMatchObject([
    { kind: 'committed', version: 70 },
    { kind: 'conflict', version: 70 },
    { kind: 'conflict', version: 70 },
    { kind: 'committed', version: 80 },
    { kind: 'committed', version: 1_006 },
    { kind: 'conflict', version: 1_006 },
  ]);

  const restarted = new DfsMeta();
  restarted.restore(log.meta.snapshot());
  expect([restarted.state.position, ...restarted.state.files]).toEqual([1_007, ...log.meta.state.files]);
});
