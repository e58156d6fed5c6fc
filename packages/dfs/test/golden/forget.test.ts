// The log entry that forgets a server, in the bytes of format level 4.
import { expect, test } from 'vitest';
import { encodeCommands } from '../../src/meta/commands.ts';
import { DfsMeta } from '../../src/meta/meta.ts';
import { blobId, joinOf, Log } from '../support.ts';
import golden from './forget-v4.json' with { type: 'json' };

const command = { kind: 'forget-server', node: 'n3' } as const;

test('a forgotten server loses its record and its copies, also in a snapshot, and can join again', () => {
  expect(Buffer.from(encodeCommands([command])).toString('hex')).toBe(golden.entry);
  const log = new Log();
  log.join(3);
  log.put('a', 1, ['n1', 'n3']);
  expect(log.do(command, command)).toEqual([{ kind: 'done' }, { kind: 'done' }]);
  const restored = new DfsMeta();
  restored.restore(log.meta.snapshot());
  for (const { state } of [log.meta, restored]) {
    expect([...state.servers.keys()]).toEqual(['n1', 'n2']);
    expect(state.blobs.copiesOf(blobId(1))?.holders).toEqual(['n1']);
  }
  expect(log.one(joinOf('n3'))).toMatchObject({ kind: 'joined' });
});
