import { plural } from '@grp/core';
import { useSignal } from '@preact/signals';
import type { ClusterOverview, NodeSummary } from '@grp/node/api';
import { Fragment, type JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import { stopText } from '../../src/live/stop-text.ts';
import { bytesText, durationText, whenText } from '../../src/words.ts';
import { StateSign, Verdict } from '../icons.tsx';
import { Columns, Panel } from '../panel.tsx';
import { Command } from './command.tsx';
import type { LiveStore, LogLine } from './store.ts';

const stateWords: Readonly<Record<NodeSummary['state'], string>> = {
  alive: 'ready',
  suspect: 'slow to answer',
  down: 'down',
  left: 'has left',
  unknown: 'unknown',
  silent: 'no answer',
  unready: 'not ready',
};

interface NodesProps {
  readonly nodes: readonly NodeSummary[];
  readonly store: LiveStore;
}

/** One row for each node, those with problems first. A click on the name shows more. */
export function Nodes({ nodes, store }: NodesProps): JSX.Element {
  const opened = useSignal<string | undefined>(undefined);
  return (
    <Panel id="nodes" title="Nodes" note="click a name for its log">
      <div class="scroll" tabIndex={0} role="group" aria-labelledby="nodes-title">
        <table class="nodes">
          <Columns names={['Node', 'State', '#Disk free', '#Memory', '#Processor', '#Running for']} />
          <tbody>
            {nodes.map((node) => {
              const isOpen = opened.value === node.name;
              return (
                <Fragment key={`${node.name} ${node.state}`}>
                  <NodeLine
                    node={node}
                    isOpen={isOpen}
                    onOpen={() => (opened.value = isOpen ? undefined : node.name)}
                  />
                  {isOpen && (
                    <tr class="more">
                      <td colSpan={6}>
                        <Details node={node} store={store} />
                      </td>
                    </tr>
                  )}
                </Fragment>
              );
            })}
          </tbody>
        </table>
      </div>
    </Panel>
  );
}

interface NodeLineProps {
  readonly node: NodeSummary;
  readonly isOpen: boolean;
  readonly onOpen: () => void;
}

function NodeLine({ node, isOpen, onOpen }: NodeLineProps): JSX.Element {
  const { name, state, reason, problems, faults, disk, memoryBytes, cores, startedAt } = node;
  return (
    <tr class="changed" data-node={name} data-state={state}>
      <td>
        <button class="name" aria-expanded={isOpen} title={name} onClick={onOpen}>
          {name}
        </button>
      </td>
      <td>
        <span class={`state s-${state}`}>
          <StateSign state={state} />
          {stateWords[state]}
        </span>
        {reason !== '' && state !== 'down' && state !== 'left' && <div class="faint">{reason}</div>}
        {problems.map(({ role, code, words, isBrief }) => (
          <div key={`${role} ${code}`} class={isBrief ? 'faint' : 'why'}>
            {role === 'node' ? '' : `${role}: `}
            {words}
          </div>
        ))}
        {faults.map((fault) => (
          <div key={fault} class="why">
            network fault on purpose: {fault}
          </div>
        ))}
      </td>
      <td class="num">{disk === undefined ? '–' : bytesText(disk.freeBytes)}</td>
      <td class="num">{memoryBytes === undefined ? '–' : bytesText(memoryBytes)}</td>
      <td class="num">{cores === undefined ? '–' : `${Math.round(cores * 100)} %`}</td>
      <td class="num">{startedAt === undefined ? '–' : durationText(Date.now() - startedAt)}</td>
    </tr>
  );
}

/** What an operator asks about one node, and the last lines of its log. */
function Details({ node, store }: { readonly node: NodeSummary; readonly store: LiveStore }): JSX.Element {
  const lines = useSignal<readonly LogLine[] | string>('Reading its log.');
  useEffect(() => {
    store.logOf(node.name).then(
      (found) => (lines.value = found),
      () =>
        (lines.value = 'It does not answer. On its host, the log is in its log file, or in the journal of systemd:'),
    );
  }, [node.name, node.state]);
  const { roles, leads, address, http, s3, version, startedAt, rttMs, disk } = node;
  const facts: readonly (readonly [string, string | undefined])[] = [
    ['Roles', roles.join(', ')],
    ['Leads', leads.join(', ')],
    ['Address', address],
    ['HTTP', http],
    ['S3', s3 && `${s3.url}, ${s3.failed} of ${s3.requests} requests failed`],
    ['Version', version],
    ['Started', startedAt === undefined ? undefined : whenText(startedAt)],
    ['Round trip', rttMs === undefined ? undefined : `${rttMs.toFixed(1)} ms`],
    [
      'Data',
      disk === undefined ? undefined : `${disk.folder}, ${bytesText(disk.freeBytes)} of ${bytesText(disk.bytes)} free`,
    ],
  ];
  return (
    <>
      <dl class="facts">
        {facts.map(
          ([title, value]) =>
            value !== undefined &&
            value !== '' && (
              <div key={title}>
                <dt>{title}</dt>
                <dd>{value}</dd>
              </div>
            ),
        )}
      </dl>
      <StopLine name={node.name} store={store} />
      {typeof lines.value === 'string' ? (
        <p class="faint">
          {lines.value} {lines.value.endsWith(':') && <Command text="journalctl -u grp -n 50" />}
        </p>
      ) : (
        <ol class="lines" tabIndex={0} aria-label={`Log of ${node.name}`}>
          {lines.value
            .slice(-200)
            .toReversed()
            .map(({ at, level, event, fields }, index) => (
              <li key={index} data-level={level}>
                <time>{whenText(at)}</time> {level.toUpperCase()} {event}{' '}
                {Object.entries(fields ?? {})
                  .map(([name, value]) => `${name}=${String(value)}`)
                  .join(' ')}
              </li>
            ))}
        </ol>
      )}
    </>
  );
}

const stopCheckMs = 3_000;

/** Whether the node may be stopped and its disk be given up. It is asked again while the line is shown. */
function StopLine({ name, store }: { readonly name: string; readonly store: LiveStore }): JSX.Element {
  const line = useSignal('Asking whether it may be stopped.');
  useEffect(() => {
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isShown = true;
    const ask = async (): Promise<void> => {
      line.value = stopText(await store.stopCheckOf(name));
      if (isShown) timer = setTimeout(() => void ask(), stopCheckMs);
    };
    void ask();
    return () => {
      isShown = false;
      clearTimeout(timer);
    };
  }, [name]);
  return <p data-stop-check>{line.value}</p>;
}

/** What the cluster provides, and how many more servers may fail. */
export function Services({ services }: Pick<ClusterOverview, 'services'>): JSX.Element | null {
  if (services.length === 0) return null;
  return (
    <Panel id="services" title="Services">
      <table>
        <Columns names={['Service', 'Leader', 'Servers', 'May fail']} />
        <tbody>
          {services.map(({ name, leader, servers, running, spare, note }) => (
            <tr key={name}>
              <td class="wrap">
                <b>{name.replace(/^the /, '')}</b> <small class="faint">{note}</small>
              </td>
              <td class="wrap">{leader ?? '–'}</td>
              <td>
                {running} of {servers}
              </td>
              <td class={spare < 1 && servers > 1 ? 'why' : ''}>
                {spare < 0 ? 'none: no majority' : spare === 0 ? 'none' : `${spare} more`}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </Panel>
  );
}

/** The jobs that run on a schedule, on one host at a time. */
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
          <button class="end" aria-pressed={onlyFailed.value} onClick={() => (onlyFailed.value = !onlyFailed.value)}>
            {plural(failed.length, 'job')} {failed.length === 1 ? 'fails' : 'fail'}
          </button>
        )
      }
    >
      <div class="scroll" tabIndex={0} role="group" aria-labelledby="jobs-title">
        <table class="cards">
          <Columns names={['Job', 'Next run', 'Last run', 'Result']} />
          <tbody>
            {(onlyFailed.value ? failed : jobs).map((job) => (
              <JobLine key={job.name} job={job} />
            ))}
          </tbody>
        </table>
      </div>
    </Panel>
  );
}

function JobLine({ job }: { readonly job: ClusterOverview['jobs'][number] }): JSX.Element {
  const { name, schedule, next, isPaused, isRunning, last, result, error, failingSince } = job;
  const took = last?.tookMs === undefined ? '' : ` (${durationText(last.tookMs)})`;
  return (
    <tr data-job={name} data-failing={failingSince !== undefined}>
      <td data-title="Job" class="wrap">
        <b>{name}</b> <small class="faint">{schedule}</small>
      </td>
      <td data-title="Next run">{isPaused ? 'paused' : next === undefined ? '–' : whenText(next)}</td>
      <td data-title="Last run">{last === undefined ? '–' : `${whenText(last.startedAt)} on ${last.host}${took}`}</td>
      <td data-title="Result" class="wrap">
        <span class="state">
          {failingSince !== undefined && <Verdict kind="broken" />}
          {isRunning ? 'running' : result}
        </span>{' '}
        <span class="faint">{error}</span>
      </td>
    </tr>
  );
}
