// `dfs rm -r` with a store that the test controls. The real one is in `dfs-directories.e2e.test.ts`.
import { dfsError } from '@grp/dfs/internal';
import { expect, test } from 'vitest';
import type { NodeClient } from '../src/client/http-client.ts';
import {
  removalReportText,
  removalText,
  removeFiles,
  type RemovalReport,
} from '../src/commands/dfs/remove-directory.ts';
import { cliError } from '../src/frame/errors.ts';
import { grp } from './support/run.ts';

const files = Array.from({ length: 40 }, (_, index) => ({ name: `a/${index}`, version: index + 1, bytes: 1 }));

/** @param respond gets the number of each request, and may throw */
function remove(respond: (count: number) => void, signal = new AbortController().signal) {
  const paths: string[] = [];
  const client = { delete: async (path: string) => (respond(paths.push(path)), {}) } as unknown as NodeClient;
  const report: RemovalReport = { files: 0, bytes: 0, changed: [] };
  return {
    paths,
    report,
    done: removeFiles({ files, erase: false, send: (request) => request(client), signal, report }),
  };
}

test('a failure halfway ends the work, keeps its code, and says how many files are removed', async () => {
  const { paths, done } = remove((count) => {
    if (count > 10) throw cliError('CLI_NODE_UNREACHABLE', { context: { url: 'http://a', reason: 'it has crashed' } });
  });
  await expect(done).rejects.toMatchObject({
    code: 'CLI_NODE_UNREACHABLE',
    message: expect.stringContaining('At least 10 of the 40 files are removed.'),
    hint: expect.stringContaining('Repeat the command'),
  });
  expect(paths.length).toBeLessThanOrEqual(18);
});

test('a file that has changed since the list stays, and is named', async () => {
  const { paths, report, done } = remove((count) => {
    if (count === 1) throw dfsError('DFS_CONFLICT', { context: { file: 'a/0', version: 77 } });
  });
  await done;
  expect(paths[0]).toContain('a%2F0?if-version=1&');
  expect(report).toEqual({ files: 39, bytes: 39, changed: ['a/0'] });
});

test('after Ctrl-C, the begun requests end, and no other begins', async () => {
  const interruption = new AbortController();
  const { paths, report, done } = remove(() => interruption.abort(), interruption.signal);
  await done;
  expect([paths.length, report.files]).toEqual([8, 8]);
});

test('the prompt says how much goes, and whether it can be undone', () => {
  expect(removalText(files, false)).toBe('remove 40 files (40 B): a/0, a/1, a/2, a/3, a/4 and 35 more');
  expect(removalText(files.slice(0, 1), true)).toBe('permanently erase all versions of 1 file (1 B): a/0');
});

test('the report of an erasure says what to do about files that were removed before', () => {
  const report = { files: 2, bytes: 2, changed: [] };
  expect(removalReportText(report, true)).toContain('already removed');
  expect(removalReportText(report, false)).toBe('Removed 2 files, 2 B.');
});

test.each(['', '/', '.', './', 'a/..'])('the name "%s" does not mean the whole store', async (name) => {
  const { lines } = await grp('dfs', 'rm', '-r', name, '--yes', '--json', '--node', 'http://a/b');
  expect(lines).toMatchObject([{ error: { code: 'DFS_NAME_INVALID' } }]);
});

test.each(['-r', '--recursive'])('get %s leads to export', async (flag) => {
  expect(await grp('dfs', 'get', flag, 'photos')).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('dfs export'),
  });
});
