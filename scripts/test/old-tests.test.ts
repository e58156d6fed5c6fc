import { expect, test } from 'vitest';
import { filesNamed, judge, type Outcome } from './soak/support/old-tests.ts';

const file = 'kv/test/lock.test.ts';
const failure: Outcome = { file, title: 'a lock ends', status: 'failed', problem: 'expected 1 to be 2' };
const meant = { file, title: 'a lock ends', why: 'It ended too late.' };

test('a failed test of a release is excused by its file and its whole title', () => {
  expect(judge([failure], [meant]).problems).toEqual([]);
  for (const other of [{ title: 'a lock' }, { title: '' }, { file: 'lock.test.ts' }])
    expect(judge([failure], [{ ...meant, ...other }]).problems[0]).toContain(failure.problem);
});

test('no reason excuses a file that does not load', () => {
  expect(judge([{ ...failure, title: '' }], [{ ...meant, title: '' }]).problems).toHaveLength(1);
});

test('an excuse for a test that passes is a problem', () => {
  expect(judge([{ ...failure, status: 'passed' }], [meant]).problems).toEqual([expect.stringContaining('Remove it')]);
});

test('a private name that is gone excuses a test, and a lost export does not', () => {
  const gone = judge([{ ...failure, problem: 'Error: The private name leaseOf is gone' }], []);
  expect(gone).toEqual({ summary: expect.stringContaining('(leaseOf)'), problems: [] });

  const problem = "The requested module '@grp/raft/protocol' does not provide an export named 'Overseer'";
  expect(judge([{ ...failure, problem }], []).problems).toHaveLength(1);
});

test('tests are chosen by package or path, and a name without tests is refused', () => {
  const all = [file, 'kv-server/test/role.test.ts'];
  expect([filesNamed(all, ['kv']), filesNamed(all, [`packages/${file}`])]).toEqual([[file], [file]]);
  expect(() => filesNamed(all, ['kv', 'rafts'])).toThrow('no tests in packages/rafts');
});
