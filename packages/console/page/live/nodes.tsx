// The live console's table of nodes. Each row shows a node's state, problems and resource usage, from the cluster
// overview that `LiveStore` polls. Clicking on a name expands the node's details, which repeat two requests of their own:
// one for the node's log, and one that checks whether it is safe to stop the node.
import { useSignal } from '@preact/signals';
import type { NodeSummary, StopCheckDocument } from '@grp/node/api';
import { Fragment, type JSX } from 'preact';
import { stopText } from '../../src/live/stop-text.ts';
import { bytesText, durationText, sameProblems, whenText } from '../../src/words.ts';
import { StateSign } from '../icons.tsx';
import { Columns, Panel } from '../panel.tsx';
import { Command } from './command.tsx';
import type { LiveStore, LogLine } from './store.ts';
import { useRefresh } from './use-refresh.ts';

const stateWords: Readonly<Record<NonNullable<NodeSummary['shownState']>, string>> = {
  alive: 'ready',
  suspect: 'slow to respond',
  down: 'down',
  cut: 'cut off',
  left: 'has left',
  unknown: 'unknown',
  silent: 'no response',
  unready: 'not ready',
};

interface NodesProps {
  readonly nodes: readonly NodeSummary[];
  readonly store: LiveStore;
}

/** Shows a row for each node, in the order of the overview, which puts nodes with problems first. */
export function Nodes({ nodes, store }: NodesProps): JSX.Element {
  const opened = useSignal<string | undefined>(undefined);
  return (
    <Panel id="nodes" title="Nodes" note="click a name for its log">
      <div class="scroll" tabIndex={0} role="group" aria-labelledby="nodes-title">
        <table class="nodes">
          <Columns names={['Node', 'State', '#Disk free', '#Memory', '#CPU', '#Uptime']} />
          <tbody>
            {nodes.map((node) => {
              const isOpen = opened.value === node.name;
              // The key includes the state, so that a change of state recreates the row and replays its highlight.
              return (
                <Fragment key={`${node.name} ${node.shownState ?? node.state}`}>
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
  // `shownState` is the same on both sides of a partition.
  const { name, shownState: state, reason, problems, faults, disk, memoryBytes, cores, startedAt } = node;
  const sign = state === 'cut' ? 'silent' : state;
  return (
    <tr class="changed" data-node={name} data-state={state}>
      <td>
        <button class="name" aria-expanded={isOpen} title={name} onClick={onOpen}>
          {name}
        </button>
      </td>
      <td>
        <span class={`state s-${sign}`}>
          <StateSign state={sign} />
          {state === 'down' && node.hasEnded === false ? 'down or cut off' : stateWords[state]}
        </span>
        {reason !== '' && state !== 'down' && state !== 'left' && <div class="faint">{reason}</div>}
        {[...sameProblems(problems)].map(([words, same]) => (
          <div key={words} class={same.every(({ isBrief }) => isBrief) ? 'faint' : 'why'}>
            {same.some(({ role }) => role === 'node') ? '' : `${same.map(({ role }) => role).join(', ')}: `}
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

/** Shows a node's properties, whether it may be stopped, and the last lines of its log. */
function Details({ node, store }: NodeProps): JSX.Element {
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
      <StopLine node={node} store={store} />
      <Log node={node} store={store} />
    </>
  );
}

interface NodeProps {
  readonly node: NodeSummary;
  readonly store: LiveStore;
}

const linesMax = 200;

/** Follows the log of a node, with the newest line first. */
function Log({ node: { name, logCommand }, store }: NodeProps): JSX.Element {
  const lines = useSignal<readonly LogLine[] | 'pending' | 'failed'>('pending');
  useRefresh(async () => {
    const known = typeof lines.value === 'string' ? [] : lines.value;
    // Fetch the last millisecond again, because the node may have logged more in it.
    const since = Math.max(0, Math.floor(known.at(-1)?.at ?? 0) - 1);
    lines.value = await store.fetchLog(name, since).then(
      (added) => [...known.filter(({ at }) => at <= since), ...added].slice(-linesMax),
      () => 'failed' as const,
    );
  });
  if (lines.value === 'pending') return <p class="faint">Reading its log.</p>;
  if (lines.value === 'failed') {
    return (
      <p class="faint">
        It does not respond.{' '}
        {logCommand === undefined
          ? 'On its host, the log is in its log file, or in the journal of systemd:'
          : 'See its log:'}{' '}
        <Command text={logCommand ?? 'journalctl -u grp -n 50'} />
      </p>
    );
  }
  return (
    <ol class="lines" tabIndex={0} aria-label={`Log of ${name}`}>
      {lines.value.toReversed().map(({ at, level, event, fields }, index) => (
        <li key={index} data-level={level}>
          <time>{whenText(at)}</time> {level.toUpperCase()} {event}{' '}
          {Object.entries(fields ?? {})
            .map(([field, value]) => `${field}=${String(value)}`)
            .join(' ')}
        </li>
      ))}
    </ol>
  );
}

/** Shows whether it is safe to stop the node and to discard its disk. */
function StopLine({ node: { name, hasEnded = false }, store }: NodeProps): JSX.Element {
  const check = useSignal<StopCheckDocument | undefined | 'pending'>('pending');
  useRefresh(async () => {
    check.value = await store.fetchStopCheck(name);
  });
  if (check.value === 'pending') return <p data-stop-check>Asking whether it may be stopped.</p>;
  // The reasons can mention flags of this command.
  const command = check.value?.mayDiscardDisk === false && <Command text={`grp node check-stop ${name} --disk`} />;
  return (
    <p data-stop-check>
      {stopText(check.value, { hasEnded })} {hasEnded && command}
    </p>
  );
}
