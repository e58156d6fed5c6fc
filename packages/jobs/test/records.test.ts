import { expect, test } from 'vitest';
import type { JobStore, JobStoreEntry, JobStoreOperation } from '../src/index.ts';
import { removeForgotten } from '../src/admin.ts';

test('a job is removed a month after its first missed run, but not before it has missed another one', async () => {
  const through = Date.UTC(2027, 0, 1);
  const jobs = Object.entries({ daily: '0 0 * * *', yearly: '0 0 1 1 *' }).map(([name, cron]) => {
    const value = JSON.stringify({ cron, timeZone: 'UTC', through, number: 1 });
    return { key: `grp.jobs/state/job/${name}`, value, revision: 2 };
  });
  const removed: string[] = [];
  const store: Pick<JobStore, 'txn'> = {
    async txn({ do: steps = [] }) {
      const entriesOf = (step: JobStoreOperation) => {
        if ('delete' in step && step.delete.includes('/job/')) removed.push(step.delete.split('/').at(-1) ?? '');
        const { get } = step as { readonly get?: string | { readonly prefix: string } };
        return jobs.filter(({ key }) => key === get || (typeof get === 'object' && key.startsWith(get.prefix)));
      };
      return { succeeded: true, revision: 3, results: steps.map((step) => ({ entries: entriesOf(step) })) };
    },
  };
  const at = (year: number, month: number) => removeForgotten(store as JobStore, Date.UTC(year, month, 15));
  await at(2027, 0);
  expect(removed).toEqual([]);
  await at(2028, 5); // the yearly job has left out one run
  expect(removed).toEqual(['daily']);
  await at(2029, 5);
  expect(removed).toEqual(['daily', 'daily', 'yearly']);
});

test('a job that a host starts again during the clean-up is kept, and the other forgotten jobs are removed', async () => {
  const now = Date.UTC(2027, 5, 15);
  const entries = new Map<string, JobStoreEntry>();
  let revision = 0;
  const put = (key: string, value: string) => entries.set(key, { key, value, revision: ++revision });
  const putJob = (name: string, through: number) =>
    put(`grp.jobs/state/job/${name}`, JSON.stringify({ cron: '0 0 * * *', timeZone: 'UTC', through, number: 1 }));
  for (const name of ['back', 'gone']) {
    putJob(name, Date.UTC(2027, 0, 1));
    put(`grp.jobs/runs/${name}/01`, '{"number":1}');
  }

  const perform = (step: JobStoreOperation) => {
    if ('delete' in step) entries.delete(step.delete);
    const { get } = step as { readonly get?: string | { readonly prefix: string } };
    const isRead = ({ key }: JobStoreEntry) => key === get || (typeof get === 'object' && key.startsWith(get.prefix));
    return { entries: [...entries.values()].filter(isRead) };
  };
  let requests = 0;
  const store: Pick<JobStore, 'txn'> = {
    async txn({ if: conditions = [], do: steps = [] }) {
      // The first request lists the jobs. The host comes back right after it.
      if (++requests === 2) putJob('back', now);
      const succeeded = conditions.every((one) => entries.get(one.key)?.revision === one.revision);
      return { succeeded, revision, results: succeeded ? steps.map(perform) : [] };
    },
  };
  await removeForgotten(store as JobStore, now);
  expect([...entries.keys()]).toEqual(['grp.jobs/state/job/back', 'grp.jobs/runs/back/01']);
});
