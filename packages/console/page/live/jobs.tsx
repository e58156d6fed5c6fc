// The live console's views of scheduled jobs. `Jobs` is the table on the cluster's page. `JobPage` shows a single job
// with its recent runs and their output, and has buttons that run, pause and resume it.
//
// A job's state is part of the cluster overview that `LiveStore` polls. Its runs are not, so `Runs` fetches them
// separately whenever that state suggests that they have changed.
import { sanitizeText } from '@grp/core';
import { plural } from '@grp/core/internal';
import type { ClusterOverview } from '@grp/node/api';
import { useSignal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import { lengthText } from '../../src/live/timeline.ts';
import { formatRoute } from '../../src/route.ts';
import { whenText } from '../../src/words.ts';
import { Columns, Panel } from '../panel.tsx';
import { Command } from './command.tsx';
import type { JobAction, LiveStore, Run } from './store.ts';

/**
 * A job as the overview reports it. `last` is its latest run, and `next` is the time of its next scheduled run.
 * `failingSince` is set from a failure until a run succeeds. `problem` says why the job is failing although no run has
 * ended, for example because no host begins its run.
 */
type Job = ClusterOverview['jobs'][number];

/** Maps the result of a run to the `data-level` that selects its colour in the style sheet. */
const resultLevels: Readonly<Record<string, string>> = {
  ok: 'well',
  running: 'busy',
  failed: 'trouble',
  timeout: 'trouble',
  crashed: 'trouble',
};

function Badge({
  words,
  level = resultLevels[words],
}: {
  readonly words: string;
  readonly level?: string;
}): JSX.Element {
  return (
    <span class="badge" data-level={level}>
      {words}
    </span>
  );
}

/**
 * Shows a job's state as a badge. `isBlocked` takes precedence: it means that the key-value store, which holds the
 * jobs, has no leader, so no run can begin and the job's current state is unknown.
 */
function JobState({ job }: { readonly job: Job }): JSX.Element {
  if (job.isBlocked === true) return <Badge words="cannot run" level="trouble" />;
  if (job.problem !== undefined) return <Badge words="does not run" level="trouble" />;
  if (job.isRunning) return <Badge words="running" />;
  return job.isPaused ? <Badge words="paused" level="notice" /> : <Badge words={job.result || 'no run yet'} />;
}

function nextText({ isBlocked, isPaused, next }: Job): string {
  if (isPaused || next === undefined) return '–';
  return isBlocked === true ? 'when the store has a leader' : whenText(next);
}

function lastText({ last }: Job): string {
  return last === undefined ? '–' : `${whenText(last.startedAt)} on ${last.host}`;
}

/** Shows the table of all jobs, with a button that filters for the failing jobs. */
export function Jobs({ jobs }: Pick<ClusterOverview, 'jobs'>): JSX.Element | null {
  const onlyFailed = useSignal(false);
  if (jobs.length === 0) return null;
  const failed = jobs.filter(({ failingSince }) => failingSince !== undefined);
  return (
    <Panel
      id="jobs"
      title="Jobs"
      end={
        failed.length > 0 && (
          <button
            class="end small"
            aria-pressed={onlyFailed.value}
            onClick={() => (onlyFailed.value = !onlyFailed.value)}
          >
            {plural(failed.length, 'job')} {failed.length === 1 ? 'fails' : 'fail'}
          </button>
        )
      }
    >
      <table class="cards">
        <Columns names={['Job', 'State', 'Last run', 'Next run']} />
        <tbody>
          {(onlyFailed.value && failed.length > 0 ? failed : jobs).map((job) => (
            <tr key={job.name} data-job={job.name} data-failing={job.failingSince !== undefined}>
              <td data-title="Job" class="wrap">
                <a href={formatRoute({ page: 'live', job: job.name })}>{job.name}</a>
                <div class="aside">{job.schedule}</div>
              </td>
              <td data-title="State" class="wrap">
                <JobState job={job} />
                <div class="aside">{job.problem ?? job.error}</div>
              </td>
              <td data-title="Last run" class="wrap">
                {lastText(job)}
              </td>
              <td data-title="Next run" class="wrap">
                {nextText(job)}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </Panel>
  );
}

/** Shows the page of one job. `job` is undefined if the URL names a job that the node doesn't know. */
export function JobPage({ job, store }: { readonly job: Job | undefined; readonly store: LiveStore }): JSX.Element {
  return (
    <div class="grid job">
      <a href="#/">← Cluster</a>
      {job === undefined ? (
        <p class="panel">This node knows no such job.</p>
      ) : (
        <>
          <JobHead job={job} store={store} />
          <Runs job={job} store={store} />
        </>
      )}
    </div>
  );
}

/** The confirmation that is shown after each action has succeeded. */
const doneWords: Readonly<Record<JobAction, string>> = {
  run: 'The next free host runs it.',
  pause: 'No scheduled run begins until you resume it.',
  resume: 'It follows its schedule again.',
};

/** Shows a job's state and schedule, with the buttons that run, pause and resume it. */
function JobHead({ job, store }: { readonly job: Job; readonly store: LiveStore }): JSX.Element {
  const [isBusy, statusText] = [useSignal(false), useSignal('')];
  const change = async (action: JobAction): Promise<void> => {
    isBusy.value = true;
    statusText.value = (await store.changeJob(job.name, action)) ?? doneWords[action];
    isBusy.value = false;
  };
  const toggle = job.isPaused ? 'resume' : 'pause';
  const isReadOnly = !store.hasToken.value || store.state.value?.isReadOnly === true;
  const isDisabled = isReadOnly || job.isBlocked === true || store.connection.value !== 'live';
  const facts = {
    Schedule: job.schedule,
    'Last run': lastText(job),
    'Next run': nextText(job),
    ...(job.failingSince !== undefined && { 'Fails since': whenText(job.failingSince) }),
    ...(job.problem !== undefined && { Problem: job.problem }),
  };
  // Ignore clicks while a request is in flight. Disabling the button instead would make it lose the keyboard focus.
  const press = (action: JobAction) => () => {
    if (!isBusy.value) void change(action);
  };
  return (
    <section class="panel job-head" aria-labelledby="job-title">
      <header>
        <h2 id="job-title">{job.name}</h2>
        <JobState job={job} />
        <span class="end tools">
          <button class="primary" disabled={isDisabled} onClick={press('run')}>
            Run now
          </button>
          <button disabled={isDisabled} onClick={press(toggle)}>
            {job.isPaused ? 'Resume' : 'Pause'}
          </button>
        </span>
      </header>
      <dl class="facts">
        {Object.entries(facts).map(([title, value]) => (
          <div key={title}>
            <dt>{title}</dt>
            <dd>{value}</dd>
          </div>
        ))}
      </dl>
      <p role="status">{isBusy.value ? 'Asking the store.' : statusText.value}</p>
      {isReadOnly && store.hasToken.value && (
        <p class="faint">This token may only read, so the buttons are disabled.</p>
      )}
      {!store.hasToken.value && (
        <p class="faint">
          The buttons need a node with <code>--key-file</code> or <code>--token-file</code>. Without either, use the
          commands: <Command text={`grp job run ${job.name}`} />
          <Command text={`grp job ${toggle} ${job.name}`} />
        </p>
      )}
    </section>
  );
}

const resultOf = ({ result }: Run): string => result ?? 'running';
/** Returns the duration of a run, or undefined while it is in progress. */
const tookMs = ({ startedAt, endedAt }: Run): number | undefined => endedAt && endedAt - startedAt;
/** How many runs are listed until the user asks for the earlier ones. */
const runsShown = 15;

/** Lists a job's recent runs, and shows the output of one of them. If a fetch fails, the previous list stays. */
function Runs({ job, store }: { readonly job: Job; readonly store: LiveStore }): JSX.Element {
  const runs = useSignal<readonly Run[] | undefined>(undefined);
  const [hasFetchFailed, showsAll] = [useSignal(false), useSignal(false)];
  const chosen = useSignal<number | undefined>(undefined); // The number of the run that the user has chosen.
  // Fetch the runs again when a run begins or ends, and when the state of the connection changes.
  useEffect(() => {
    const superseded = new AbortController();
    void store.fetchRuns(job.name).then((fetched) => {
      if (superseded.signal.aborted) return;
      hasFetchFailed.value = fetched === undefined;
      runs.value = fetched ?? runs.value;
    });
    return () => superseded.abort();
  }, [job.name, job.last?.startedAt, job.last?.tookMs, job.result, store.connection.value]);

  const all = runs.value ?? [];
  // Until the user chooses a run, prefer the newest finished run, because a run has no output until it ends.
  const shown = all.find(({ number }) => number === chosen.value) ?? all.find(({ result }) => result) ?? all[0];
  if (shown === undefined) {
    const words = hasFetchFailed.value
      ? 'The runs cannot be read.'
      : runs.value
        ? 'It has not run yet.'
        : 'Reading the runs.';
    return <p class="panel empty">{words}</p>;
  }
  const failedCount = all.filter(({ result = '' }) => resultLevels[result] === 'trouble').length;
  return (
    <div class="grid runs">
      <Panel id="runs" title="Runs" note={`${failedCount} of the last ${all.length} failed`}>
        <RunBars runs={all} />
        <ol class="run-list">
          {all.slice(0, showsAll.value ? undefined : runsShown).map((run) => (
            <li key={run.number}>
              <button data-run={run.number} aria-pressed={run === shown} onClick={() => (chosen.value = run.number)}>
                <span class="faint">{run.number}</span> <Badge words={resultOf(run)} />{' '}
                <time>{whenText(run.startedAt)}</time> <span class="host">{run.host}</span>{' '}
                <span>{run.endedAt === undefined ? '' : lengthText(run.endedAt - run.startedAt)}</span>
              </button>
            </li>
          ))}
        </ol>
        {!showsAll.value && all.length > runsShown && (
          <button class="small" onClick={() => (showsAll.value = true)}>
            Show {plural(all.length - runsShown, 'earlier run')}
          </button>
        )}
      </Panel>
      <Output run={shown} />
    </div>
  );
}

/** Shows the duration of each run as a bar, with the oldest run on the left. */
function RunBars({ runs }: { readonly runs: readonly Run[] }): JSX.Element {
  const longest = Math.max(1, ...runs.map((run) => tookMs(run) ?? 0));
  return (
    <div class="run-bars" role="img" aria-label={`The length of each run. The longest took ${lengthText(longest)}.`}>
      {runs.toReversed().map((run) => (
        <i
          key={run.number}
          data-level={resultLevels[resultOf(run)]}
          title={`Run ${run.number}: ${resultOf(run)}, ${lengthText(tookMs(run) ?? 0)}`}
          style={{ height: `${((tookMs(run) ?? 0) / longest) * 100}%` }}
        />
      ))}
    </div>
  );
}

/** Shows the end of what a run printed, with its error and the circumstances in which it ran. */
function Output({ run }: { readonly run: Run }): JSX.Element {
  const { number, host, by, attempt, error, output = '', result, retryAt, missed } = run;
  const notes = [
    `on ${host}`,
    by === 'hand' && 'started by hand',
    attempt > 1 && `attempt ${attempt}`,
    retryAt !== undefined && `next attempt at ${whenText(retryAt)}`,
    missed !== undefined && missed > 0 && `${plural(missed, 'run')} left out before it`,
  ];
  return (
    <Panel id="output" title={`Output of run ${number}`} note={notes.filter(Boolean).join(', ')} class="output">
      {error !== undefined && <p class="why">{error}</p>}
      {output === '' ? (
        <p class="empty">{result === undefined ? 'The output is stored when the run ends.' : 'It printed nothing.'}</p>
      ) : (
        <pre tabIndex={0} role="group" aria-label="The end of the output">
          {sanitizeText(output, { lines: true, lengthMax: output.length })}
        </pre>
      )}
    </Panel>
  );
}
