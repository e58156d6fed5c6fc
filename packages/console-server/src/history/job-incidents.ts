// Turns the failed runs of scheduled jobs into incidents and timeline lanes for the console's overview (overview.ts).
// Reading a job's runs takes one request for each job, so the results are cached and refreshed a few at a time.
import { plural } from '@grp/core/internal';
import type { ScheduledJob } from '../cluster/cluster-state.ts';
import type { Incident } from './incidents.ts';
import { number, records, text, type Json } from '../cluster/read.ts';
import type { Lane } from './timeline.ts';

/** A job's runs are read again after this long, or as soon as the job starts or stops failing. */
const freshMs = 30_000;
/** The maximum number of jobs whose runs are read for one overview. Later overviews read the others. */
const readMax = 4;
/** An incident is no longer listed once it has been over for this long (12 hours). */
const keptMs = 43_200_000;
/** The maximum number of incidents listed for one job, so that it cannot crowd out all other incidents. */
const perJobMax = 2;
const failures: readonly string[] = ['failed', 'timeout', 'crashed'];

interface CachedJob {
  readonly readAt: number;
  readonly failingSince: number | undefined;
  readonly incidents: readonly Incident[];
}

/** Finds the periods in which jobs were failing, from the runs that the key-value store keeps. */
export class JobIncidents {
  readonly #runsOf: (job: string) => Promise<unknown>;
  readonly #known = new Map<string, CachedJob>();

  /** @param runsOf resolves with a job's runs, the newest first, or with undefined if they cannot be read */
  constructor(runsOf: (job: string) => Promise<unknown>) {
    this.#runsOf = runsOf;
  }

  /** Refreshes the jobs whose cached runs are the most out of date, and returns the recent incidents of all jobs. */
  async of(jobs: readonly ScheduledJob[], now: number): Promise<readonly Incident[]> {
    for (const name of this.#known.keys()) if (!jobs.some((job) => job.name === name)) this.#known.delete(name);
    const readAt = ({ name, failingSince }: ScheduledJob): number => {
      const known = this.#known.get(name);
      return known !== undefined && known.failingSince === failingSince ? known.readAt : 0;
    };
    const due = jobs.filter((job) => now - readAt(job) >= freshMs).toSorted((a, b) => readAt(a) - readAt(b));
    const reads = due.slice(0, readMax).map(async ({ name, failingSince }) => {
      const runs = await this.#runsOf(name);
      if (runs !== undefined) {
        this.#known.set(name, { readAt: now, failingSince, incidents: streaksIn(name, records(runs)) });
      }
    });
    await Promise.all(reads);
    return [...this.#known.values()]
      .flatMap(({ incidents }) => incidents.slice(-perJobMax))
      .filter(({ backAt = now }) => now - backAt < keptMs);
  }

  /** Returns a timeline lane for each job, as of the last call of `of`. */
  lanes(): readonly Lane[] {
    return Array.from(this.#known, ([name, { incidents }]) => ({
      of: 'job',
      name,
      spans: incidents.map(({ startedAt, backAt }) => ({ kind: 'failing', from: startedAt, to: backAt })),
    }));
  }
}

/** Returns one incident for each streak of failed runs, the oldest first. The next successful run ends a streak. */
function streaksIn(job: string, runs: readonly Json[]): readonly Incident[] {
  const found: Incident[] = [];
  let failed: Json[] = [];
  const close = (backAt: number | undefined): void => {
    const [first, last] = [failed[0], failed.at(-1)];
    if (first === undefined || last === undefined) return;
    const startedAt = number(first['startedAt']);
    const why = `${text(last['error']) || text(last['result'])} on ${text(last['host'], '?')}`;
    const title = `The job ${job} ${backAt === undefined ? 'fails' : 'failed'}`;
    const effects = [`${plural(failed.length, 'run')} failed: ${why}.`];
    found.push({ title, nodes: [], startedAt, downAt: startedAt, backAt, effects });
    failed = [];
  };
  for (const run of runs.toReversed()) {
    if (failures.includes(text(run['result']))) failed.push(run);
    else if (run['result'] === 'ok') close(number(run['endedAt']));
  }
  close(undefined);
  return found;
}
