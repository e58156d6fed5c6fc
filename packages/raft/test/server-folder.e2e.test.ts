import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test, vi } from 'vitest';
import { programFormat } from '../src/nodejs/program-formats.ts';
import { ServerFolder } from '../src/nodejs/server-folder.ts';

// An open log of a failed recovery would write into the deleted draft.
test('the log of a stopped server is closed if its user throws at once', async () => {
  const path = await temporaryFolder();
  const format = programFormat(path, { id: 'a', group: 'raft', servers: {} });
  const onClosed = vi.fn<() => void>();
  const using = new ServerFolder({ path, group: 'raft', format }).withLog((log) => {
    void log.closed.then(onClosed);
    throw new Error('no snapshot');
  });
  await expect(using).rejects.toThrow('no snapshot');
  expect(onClosed).toHaveBeenCalledOnce();
});
