import type { Manifest } from '@grp/dfs';
import { dfsError } from '@grp/dfs/internal';
import { expect, test } from 'vitest';
import { changeIf, type ConditionalChange, type LogCondition } from '../src/http/version-conditions.ts';

type Settings = Partial<Omit<ConditionalChange<number>, 'request'>> & { readonly method?: string };

/** A file in a log that checks its condition only when the change takes effect. `races` happen just before. */
function file(versions: readonly (string | undefined)[], headers: Record<string, string>, settings: Settings = {}) {
  const states = [...versions];
  let version = states[0] === undefined ? 0 : 1;
  const asked: LogCondition[] = [];
  const change: ConditionalChange<number> = {
    request: { method: settings.method ?? 'PUT', headers, nowMs: 0 },
    ifVersion: undefined,
    isRepeatable: true,
    isNamed: false,
    lookUp: async () => (states[0] === undefined ? undefined : ({ sha256: states[0], version, at: 0 } as Manifest)),
    run: async (condition) => {
      asked.push(condition);
      if (states.length > 1) {
        states.shift();
        version++;
      }
      const isThere = states[0] !== undefined;
      const { ifVersion = version, ifAbsent = false } = condition;
      if (ifVersion !== version || (ifAbsent && isThere)) throw dfsError('DFS_CONFLICT', { context: { version } });
      return version + 1;
    },
    ...settings,
  };
  return { asked, done: changeIf(change) };
}

const failed = { code: 'DFS_CONFLICT', context: { precondition: true } };

test('a condition is bound to the version that it was evaluated against', async () => {
  const { asked, done } = file(['a'], { 'if-match': '"a"' });
  expect([await done, asked]).toEqual([2, [{ ifVersion: 1 }]]);
  const fresh = file([undefined], { 'if-none-match': '*' });
  expect([await fresh.done, fresh.asked]).toEqual([1, [{ ifAbsent: true }]]);
});

test('a file that changes between the check and the change: the condition is evaluated again', async () => {
  await expect(file(['a', 'b'], { 'if-match': '"a"' }).done).rejects.toMatchObject(failed);
  await expect(file([undefined, 'b'], { 'if-none-match': '*' }).done).rejects.toMatchObject(failed);
  const any = file(['a', 'b', 'c'], { 'if-match': '*' });
  expect([await any.done, any.asked.length]).toEqual([4, 3]);
});

test('a change that cannot be repeated, whose condition still holds, is a conflict and no failed condition', async () => {
  const { done } = file(['a', 'b'], { 'if-match': '*' }, { isRepeatable: false });
  await expect(done).rejects.toMatchObject({ code: 'DFS_CONFLICT', context: { version: 2 } });
  await expect(done).rejects.not.toMatchObject(failed);
});

test('a file that always changes is given up after some tries', async () => {
  const { asked, done } = file(
    Array.from({ length: 50 }, (_, index) => `v${index}`),
    { 'if-match': '*' },
  );
  await expect(done).rejects.toMatchObject({ code: 'DFS_CONFLICT' });
  expect(asked.length).toBe(10);
});

test('a request with a name may have taken effect: the log is asked under a condition that never holds', async () => {
  const { asked, done } = file(['new'], { 'if-match': '"old"' }, { isNamed: true });
  await expect(done).rejects.toMatchObject(failed);
  expect(asked).toEqual([{ ifVersion: Number.MAX_SAFE_INTEGER }]);
  const run = async (): Promise<number> => 7; // what the log remembers of it
  expect(await file(['new'], { 'if-match': '"old"' }, { isNamed: true, run }).done).toBe(7);
});

test('a version in the query counts besides the headers', async () => {
  const same = file(['a'], { 'if-match': '"a"' }, { ifVersion: 1 });
  expect(await same.done).toBe(2);
  await expect(file(['a'], { 'if-match': '"a"' }, { ifVersion: 5 }).done).rejects.toMatchObject({
    code: 'DFS_CONFLICT',
  });
  const none = file(['a'], {}, { ifVersion: 1 });
  expect([await none.done, none.asked]).toEqual([2, [{ ifVersion: 1 }]]);
});

test('where there is nothing to delete, conditions do not count: the response is that there is no file', async () => {
  const { asked, done } = file([undefined], { 'if-match': '"a"' }, { method: 'DELETE' });
  await done;
  expect(asked).toEqual([{ ifAbsent: true }]);
});
