import { plural } from '@grp/core';
import type { ScheduledJob } from '../cluster/cluster-state.ts';
import type { Incident } from './incidents.ts';
import { number, records, text, type Json } from '../cluster/read.ts';
import type { Lane } from './timeline.ts';

/** The runs of a job are read again after this time, or when it begins or ceases to fail. */
const freshMs = 30_000;
/** Most jobs that are read for one response. The others follow with the next responses. */
const readMax = 4;
/** Failures that have ended longer ago are not in "the last hours". */
const keptMs = 43_200_000;
/** So that one job does not push out all other incidents. */
const perJobMax = 2;
const failures: readonly string[] = ['failed', 'timeout', 'crashed'];

interface Known {
  readonly readAt: number;
  readonly failingSince: number | undefined;
  readonly incidents: readonly Incident[];
}

/** The times in which jobs have failed, from the runs that the store keeps. */
export class JobIncidents {
  readonly #runsOf: (job: string) => Promise<unknown>;
  readonly #known = new Map<string, Known>();

  /** @param runsOf resolves with the list of a job's runs, the newest first, or with undefined if it cannot be read */
  constructor(runsOf: (job: string) => Promise<unknown>) {
    this.#runsOf = runsOf;
  }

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

  /** When each job has failed, as of the last call of `of`. */
  lanes(): readonly Lane[] {
    return Array.from(this.#known, ([name, { incidents }]) => ({
      of: 'job',
      name,
      spans: incidents.map(({ startedAt, backAt }) => ({ kind: 'failing', from: startedAt, to: backAt })),
    }));
  }
}

/** One incident for each series of failed runs. It ends with the next run that succeeds. */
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
