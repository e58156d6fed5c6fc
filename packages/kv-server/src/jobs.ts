// The HTTP routes and metrics for scheduled jobs. `@grp/jobs` keeps the state of its jobs in the store, so any server
// of the store can report on them, whichever process runs them.
import type { Clock } from '@grp/core';
import type { Registry, Router } from '@grp/host';
import type { Sample } from '@grp/host/api';
import { asDocument, goneSignal } from '@grp/host/internal';
import { changeJob, listJobs, listRuns, type JobStatus, type JobStore } from '@grp/jobs';
import type { Kv } from '@grp/kv';

/**
 * Returns a read-only `JobStore` that reads this server's replica, so that listing jobs or scraping metrics puts no
 * load on the other servers. The results may be stale. It executes only the `get` steps of a transaction.
 */
function localView(kv: Kv): Pick<JobStore, 'txn'> {
  return {
    async txn({ do: steps = [] }) {
      const keys = steps.flatMap((step) => ('get' in step ? [step.get] : []));
      const results = await Promise.all(keys.map(async (key) => ({ entries: await kv.list(key, { local: true }) })));
      return { succeeded: true, revision: 0, results };
    },
  };
}

const actions = [
  ['run', 'Run a job now'],
  ['pause', 'Pause a job on all hosts'],
  ['resume', 'Resume a paused job'],
] as const;

type OfJob = { Params: { readonly name: string } };

/**
 * Adds the routes under `/v1/jobs`. They are registered directly, because a route table such as `kvApi` cannot express
 * a parameter in a path.
 */
export function jobRoutes(app: Router, kv: Kv, clock: Clock): void {
  for (const [action, summary] of actions) {
    // An action only changes the job's key, which a token that may write can also do directly.
    const config = { summary, right: 'write' } as const;
    app.post<OfJob>(`/v1/jobs/:name/${action}`, { config }, async ({ params: { name } }, reply) => {
      await changeJob(kv, name, action, { now: clock.wallMs(), signal: goneSignal(reply) });
      return asDocument('job.change', { name, action });
    });
  }
  const reads = (summary: string) => ({ config: { summary, right: 'read' } }) as const;
  app.get('/v1/jobs', reads('List the scheduled jobs'), async () =>
    asDocument('job.ls', { jobs: await listJobs(localView(kv)) }),
  );
  app.get<OfJob>('/v1/jobs/:name', reads('Show the last runs of a job'), async ({ params: { name } }) =>
    asDocument('job.runs', { name, runs: await listRuns(localView(kv), name) }),
  );
}

/** Registers metrics with which an operator can raise an alert when a job fails or has not succeeded for too long. */
export function jobMetrics(registry: Registry, kv: Kv): void {
  const each = (read: (job: JobStatus) => number | undefined) => (jobs: readonly JobStatus[]) =>
    jobs.flatMap((job): readonly Sample[] => {
      const value = read(job);
      return value === undefined ? [] : [[{ job: job.name }, value]];
    });
  const seconds = (at: number | undefined): number | undefined => (at === undefined ? undefined : at / 1_000);
  // Ignore a failed read, because the store may not be open yet.
  registry.add(() => listJobs(localView(kv)).catch(() => undefined), {
    grp_job_failing: [
      '1 if the last run of the job failed, its function hangs, or no host has its tags.',
      each(({ failingSince }) => (failingSince === undefined ? 0 : 1)),
    ],
    grp_job_overdue: [
      '1 if the next run of the job should have begun more than a minute ago.',
      each(({ isOverdue }) => Number(isOverdue === true)),
    ],
    grp_job_running: ['1 while the job runs.', each(({ isRunning }) => Number(isRunning))],
    grp_job_succeeded_timestamp_seconds: [
      'When the job last succeeded.',
      each(({ succeededAt }) => seconds(succeededAt)),
    ],
    grp_job_next_timestamp_seconds: ['When the job is due next.', each(({ next }) => seconds(next))],
  });
}
