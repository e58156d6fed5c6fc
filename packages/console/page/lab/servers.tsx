// The lab's panel for simulated Raft runs. It shows a card for each server, with the role, term, vote, timer and log
// that the server has at the "cursor", which is the point in virtual time that the user is looking at.
//
// The simulator has already computed the whole run, including a snapshot for each change of a server's state. The
// buttons therefore don't act on a running server. They add a step at the cursor to the run's "plan" (its script of
// writes and faults), and the store simulates the run again.
import type { ServerState } from '@grp/lab/internal';
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { firstFrom } from '../../src/lab/diagram.ts';
import { cutOffAt, type FaultKind } from '../../src/lab/faults.ts';
import { rulesOf } from '../../src/lab/raft-rules.ts';
import { offersOf } from '../../src/lab/offers.ts';
import type { Shown } from '../../src/lab/shown.ts';
import { Crown } from '../icons.tsx';
import { Panel } from '../panel.tsx';
import type { PanelProps } from './panels.tsx';

const entriesShown = 8;
const rulesShown = 4;
/** A timer's progress bar is full if at least this much time is left. */
const longestTimerMs = 300;
/**
 * The simulator samples the servers once per millisecond, so a snapshot can be this much later than the event that
 * caused it. Looking ahead by this time shows the event's effect while the cursor is on the event.
 */
const lagMs = 1;

const stoppedActions: readonly (readonly [FaultKind, string])[] = [['restart', 'Restart']];
const runningActions: typeof stoppedActions = [
  ['crash', 'Stop'],
  ['multicast', 'Write'],
  ['isolate', 'Cut off'],
];

/** Adds a step for `node` to the plan, at the cursor. */
type Act = (kind: FaultKind, node: string) => void;

/**
 * Shows the servers' cards, and below them the Raft rules that explain the most recent state changes. While the user is
 * being asked to predict the outcome, the buttons that change the run are hidden.
 */
export function ServersPanel({ store, shown }: PanelProps): JSX.Element {
  const { servers = [] } = shown.result;
  const { lanes } = shown.diagram;
  const at = store.at.value;
  const isFixed = store.isAsking.value;
  const rules = useMemo(() => rulesOf(servers), [servers]);
  const passedCount = firstFrom(rules, at + lagMs, (rule) => rule.at);
  const act: Act = (kind, node) => {
    const run = { ...shown, request: store.request.value };
    const [offer] = offersOf(run, [{ kind, name: kind }], { node, peer: '', at });
    if (offer === undefined) return;
    // `rerun` pauses the playback, so restore it afterwards.
    const isPlaying = store.isPlaying.value;
    store.rerun({ plan: offer.plan }, offer.at);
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
      {/* The rules are hidden during a question, to leave room for the servers and the diagram. */}
      {!isFixed && (
        <ol class="rules" aria-label="The last steps and their rules">
          {rules
            .slice(Math.max(0, passedCount - rulesShown), passedCount)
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
  /** Undefined if the run cannot be changed, in which case the cards have no buttons. */
  readonly act?: Act | undefined;
}

/** Shows a card for each server, from its latest snapshot at the virtual time `at`. */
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
      {/* The buttons are above the parts that grow, so that they don't move during playback. */}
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

/**
 * Shows the last entries of a server's log. The colour of an entry's border indicates its term, and the border's style
 * indicates whether it is in memory, on disk or committed.
 */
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
