// The servers of a replicated log at the cursor.
import type { ServerState } from '@grp/lab';
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { firstFrom } from '../../src/lab/diagram.ts';
import { cutOffAt, type FaultKind, withFault } from '../../src/lab/faults.ts';
import { rulesOf } from '../../src/lab/moment.ts';
import type { Shown } from '../../src/lab/shown.ts';
import { Crown } from '../icons.tsx';
import { Panel } from '../panel.tsx';
import type { PanelProps } from './panels.tsx';

const entriesShown = 8;
const rulesShown = 4;
const longestTimerMs = 300;
/** States are recorded each millisecond, so the state after an event may be recorded this much later. */
const lagMs = 1;

const stoppedActions: readonly (readonly [FaultKind, string])[] = [['restart', 'Restart']];
const runningActions: typeof stoppedActions = [
  ['crash', 'Stop'],
  ['multicast', 'Write'],
  ['isolate', 'Cut off'],
];

type Act = (kind: FaultKind, node: string) => void;

/** The servers, with buttons that stop, restart, or cut them off, and the rules that they have just followed. */
export function ServersPanel({ store, shown }: PanelProps): JSX.Element {
  const { servers = [] } = shown.result;
  const { lanes } = shown.diagram;
  const at = store.at.value;
  const isFixed = store.isAsking.value;
  const rules = useMemo(() => rulesOf(servers), [servers]);
  const passed = firstFrom(rules, at + lagMs, (rule) => rule.at);
  const act: Act = (kind, node) => {
    const { plan } = store.request.value;
    if (plan === undefined) return;
    const isPlaying = store.isPlaying.value;
    store.ask({ plan: withFault(plan, { kind, node, peer: '', at, lanes }) }, at);
    store.isPlaying.value = isPlaying;
  };
  return (
    <Panel
      id="servers"
      title="Servers"
      class="servers-panel"
      note={`${at.toFixed(0)} ms`}
      end={
        !isFixed && (
          <button class="end small" onClick={() => act('heal', lanes[0] ?? '')}>
            Repair the network
          </button>
        )
      }
    >
      <ServerCards shown={shown} at={at} act={isFixed ? undefined : act} />
      {/* While a question is asked, the servers and the diagram need the room. */}
      {!isFixed && (
        <ol class="rules" aria-label="The last steps and their rules">
          {rules
            .slice(Math.max(0, passed - rulesShown), passed)
            .toReversed()
            .map((rule) => (
              <li key={`${rule.at} ${rule.words}`}>
                <span class="mono">{rule.at.toFixed(0)} ms</span> {rule.words}
              </li>
            ))}
        </ol>
      )}
    </Panel>
  );
}

interface CardsProps {
  readonly shown: Shown;
  readonly at: number;
  /** Undefined: the run cannot be changed now. */
  readonly act?: Act | undefined;
}

/** A card for each server. */
export function ServerCards({ shown: { request, result, diagram }, at, act }: CardsProps): JSX.Element {
  const { servers = [] } = result;
  const past = servers.slice(
    0,
    firstFrom(servers, at + lagMs, (state) => state.at),
  );
  const cutOff = request.plan === undefined ? [] : cutOffAt(request.plan, at);
  return (
    <ul class="servers">
      {diagram.lanes.map((lane) => {
        const state = past.findLast(({ node }) => node === lane);
        return state && <Server key={lane} state={state} at={at} isCutOff={cutOff.includes(lane)} act={act} />;
      })}
    </ul>
  );
}

interface ServerProps extends Omit<CardsProps, 'shown'> {
  readonly state: ServerState;
  readonly isCutOff: boolean;
}

function Server({ state, at, isCutOff, act }: ServerProps): JSX.Element {
  const { node, role, term, vote, votes } = state;
  const isStopped = role === 'stopped';
  const actions = (isStopped ? stoppedActions : runningActions).filter(([kind]) => kind !== 'isolate' || !isCutOff);
  return (
    <li data-server={node} data-role={role} data-cut-off={isCutOff}>
      <h3>
        {node} {role === 'leader' && <Crown label="leads" />}
        <span>{isStopped ? 'stopped' : `${role}, term ${term}`}</span>
      </h3>
      {/* Above the parts that grow, so that the buttons stay in place while the run plays. */}
      <div class="tools">
        {act !== undefined &&
          actions.map(([kind, name]) => (
            <button key={kind} class="small" onClick={() => act(kind, node)}>
              {name}
            </button>
          ))}
        {isCutOff && <b class="cut-mark">cut off</b>}
      </div>
      {!isStopped && (
        <>
          <p>
            {vote === undefined ? 'no vote in this term' : `voted for ${vote === node ? 'itself' : vote}`}
            {votes.length > 0 && `; has the ${role === 'candidate' ? 'votes' : 'pre-votes'} of ${votes.join(', ')}`}
          </p>
          <Timer state={state} at={at} />
          <Log state={state} />
        </>
      )}
    </li>
  );
}

function Timer({ state: { node, role, timerAt }, at }: Pick<ServerProps, 'state' | 'at'>): JSX.Element | null {
  if (timerAt === undefined) return null;
  const leftMs = Math.max(0, Math.round(timerAt - at));
  return (
    <label class="timer">
      <progress aria-label={`Timer of ${node}`} max={longestTimerMs} value={Math.min(leftMs, longestTimerMs)} />
      {role === 'leader' ? 'message' : 'election'} in {leftMs} ms
    </label>
  );
}

/** The last entries; the colour is that of the term, the kind of border that of the entry's state. */
function Log({ state: { node, log, commit, durable } }: Pick<ServerProps, 'state'>): JSX.Element {
  return (
    <ol class="entries" aria-label={`Log of ${node}`}>
      {log.slice(-entriesShown).map(({ index, term, text }) => {
        const state = index <= commit ? 'committed' : index <= durable ? 'on disk' : 'in memory';
        return (
          <li key={index} data-entry={state} data-term={term % 5} title={`entry ${index} of term ${term}, ${state}`}>
            <b>{index}</b> {text === 'configuration' ? 'config' : text} <span class="mono faint">t{term}</span>
          </li>
        );
      })}
    </ol>
  );
}
