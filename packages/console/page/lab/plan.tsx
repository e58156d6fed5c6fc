// The panel in which the user edits the "plan" of a run: the script of timed steps, such as multicasts, crashes and cut
// links, that the simulator executes.
//
// Each edit passes a new plan to `store.rerun`, which repeats the whole run. The simulator is deterministic, so
// adding a fault at the time cursor leaves everything before the cursor as it was. To the user, it looks as if the
// fault had been injected into a running system. ../../src/lab/offers.ts decides which faults are offered.
//
// `store.at` is the cursor, in virtual ms. `store.request` holds the run's inputs: the lesson (`scenario`), the variant
// of its protocol (`level`), the seed and the plan. A lesson comes with its "own" plan, whereas the "playground" is a
// Raft cluster whose plan starts out empty. `lanes` are the names of the processes, one for each row of the diagram.
import { defined } from '@grp/core/internal';
import type { Plan } from '@grp/lab/internal';
import { useSignal } from '@preact/signals';
import type { JSX } from 'preact';
import { linkFaults, messageFaults, networkFaults, planLines } from '../../src/lab/faults.ts';
import { linkOffers, messageOffers, type Offer, offersOf, processOffers, stateAt } from '../../src/lab/offers.ts';
import { savedRunText } from '../../src/lab/saved-run.ts';
import { Panel } from '../panel.tsx';
import { copyText } from './copy.ts';
import type { PanelProps } from './panels.tsx';
import type { LabStore } from './store.ts';

const stateWords = { absent: 'has not started yet', paused: 'is paused', crashed: 'has crashed' };

/**
 * Lists the plan's steps, with buttons that add a fault to the selected process, link or message. A fault is added at
 * the cursor, except that a message's fault is added at the time of sending. Renders nothing if the lesson has no plan.
 */
export function PlanPanel({ store, shown }: PanelProps): JSX.Element | null {
  const { diagram, result } = shown;
  const { plan } = store.request.value;
  if (plan === undefined) return null;
  const at = store.at.value;
  const { lanes } = diagram;
  const node = store.selected.value ?? lanes[0] ?? 'n1';
  const others = lanes.filter((lane) => lane !== node);
  const peer = others.find((lane) => lane === store.peer.value) ?? others[0] ?? '';
  const message = store.message.value;

  // Add to the latest plan, so that a click is not lost if the next one comes before its run has been simulated.
  const run = { ...shown, request: store.request.value };
  const target = { node, peer, at };
  const state = stateAt(run, node, at);
  const buttons = (offers: readonly Offer[]): JSX.Element[] =>
    offers.map((offer) => (
      <button key={offer.name} onClick={() => store.rerun({ plan: offer.plan }, offer.at)}>
        {offer.name}
      </button>
    ));
  const faultControls = (
    <>
      <fieldset class="faults">
        <legend>
          <Choice label="Process" value={node} lanes={lanes} onChange={(lane) => (store.selected.value = lane)} />
        </legend>
        {state !== 'running' && <span class="faint">{stateWords[state]}</span>}
        {buttons(processOffers(run, store.lesson.value.system, target))}
      </fieldset>
      {peer !== '' && (
        <fieldset class="faults">
          <legend>
            <Choice
              label={`Link ${node} –`}
              value={peer}
              lanes={others}
              onChange={(lane) => (store.peer.value = lane)}
            />
          </legend>
          {buttons(linkOffers(run, linkFaults, target))}
        </fieldset>
      )}
      <fieldset class="faults">
        <legend>Network</legend>
        {buttons(offersOf(run, networkFaults, target))}
      </fieldset>
    </>
  );
  return (
    <Panel id="plan" title="What happens" note={planNote(store)}>
      {store.lesson.value.name === 'quorum' && <QuorumSizes store={store} plan={plan} />}
      <p class="faint">
        Add a fault at the cursor, {at.toFixed(1)} ms: the past stays, and the rest runs again. Click a lane or a
        message to choose it.
      </p>
      {message !== undefined && (
        <fieldset class="faults">
          <legend>
            {message.kind} {message.label}, {lanes[message.from]} → {lanes[message.to]}
          </legend>
          {buttons(messageOffers(run, messageFaults, message))}
        </fieldset>
      )}
      {/* A replicated log has a panel of servers (servers.tsx) that offers the common faults, so collapse these. */}
      {result.servers === undefined ? faultControls : <Fold title="More faults">{faultControls}</Fold>}
      <Steps store={store} plan={plan} />
      <ShareTools store={store} shown={shown} />
    </Panel>
  );
}

function Fold({ title, children }: { readonly title: string; readonly children: JSX.Element }): JSX.Element {
  return (
    <details>
      <summary>{title}</summary>
      {children}
    </details>
  );
}

function planNote(store: LabStore): string {
  if (store.isChanged.value) return 'changed; the URL holds it';
  return store.isPlayground.value ? 'nothing yet' : "the scenario's own plan";
}

/** The plan's steps in order of time, with a button to remove each line. One line can stand for several cut links. */
function Steps({ store, plan }: { readonly store: LabStore; readonly plan: Plan }): JSX.Element {
  const at = store.at.value;
  const lines = planLines(plan);
  const leaveOut = (index: number): void =>
    store.rerun({ plan: { ...plan, steps: lines.toSpliced(index, 1).flatMap(({ steps }) => steps) } }, at);
  return (
    <ol class="steps">
      {lines.map((line, index) => (
        <li key={`${index} ${line.text}`} class={line.at <= at ? 'past' : ''}>
          <span class="mono">{line.at} ms</span>
          <span>{line.text}</span>
          <button aria-label={`Leave out: ${line.text}`} onClick={() => leaveOut(index)}>
            ×
          </button>
        </li>
      ))}
    </ol>
  );
}

/**
 * The inputs of the lesson on quorums: the number of replicas (N, which is `plan.founders`), and how many of them must
 * respond to a write (W) and to a read (R).
 */
function QuorumSizes({ store, plan }: { readonly store: LabStore; readonly plan: Plan }): JSX.Element {
  // Until the user sets the sizes, they come from the name of the level, such as `w2r1`. The level `write-back`
  // has no sizes in its name, and uses 2 for both.
  const [, w = '2', r = '2'] = /^w(\d)r(\d)$/.exec(store.request.value.level) ?? [];
  const quorum = plan.quorum ?? { w: Number(w), r: Number(r) };
  const { founders: n } = plan;
  const set = (change: { readonly n?: number; readonly w?: number; readonly r?: number }): void => {
    const founders = change.n ?? n;
    const size = { ...quorum, ...change };
    const clamp = (one: number): number => Math.min(founders, Math.max(1, one));
    store.rerun({ plan: { ...plan, founders, quorum: { w: clamp(size.w), r: clamp(size.r) } } });
  };
  const field = (label: string, value: number, max: number, onChange: (value: number) => void): JSX.Element => (
    <label>
      {label}{' '}
      <input
        type="number"
        min={1}
        max={max}
        value={value}
        onChange={({ currentTarget: { valueAsNumber } }) => {
          if (Number.isInteger(valueAsNumber) && valueAsNumber >= 1 && valueAsNumber <= max) onChange(valueAsNumber);
        }}
      />
    </label>
  );
  const { w: writes, r: reads } = quorum;
  return (
    <fieldset class="faults sizes">
      <legend>Sizes</legend>
      {field('N replicas', n, 7, (value) => set({ n: value }))}
      {field('W confirm a write', writes, n, (value) => set({ w: value }))}
      {field('R respond to a read', reads, n, (value) => set({ r: value }))}
      <span>
        W + R = {writes + reads} {writes + reads > n ? '> N' : '≤ N: a read can miss the last write'}
      </span>
    </fieldset>
  );
}

interface ChoiceProps {
  readonly label: string;
  readonly value: string;
  readonly lanes: readonly string[];
  readonly onChange: (lane: string) => void;
}

/** A drop-down list for choosing a process. `lanes` has the names of the processes. */
function Choice({ label, value, lanes, onChange }: ChoiceProps): JSX.Element {
  return (
    <label>
      {label}{' '}
      <select value={value} onChange={(event) => onChange(event.currentTarget.value)}>
        {lanes.map((lane) => (
          <option key={lane} value={lane}>
            {lane}
          </option>
        ))}
      </select>
    </label>
  );
}

/** Restores the plan with which the lesson, the playground or the step of the course began. */
export function UndoButton({ store }: { readonly store: LabStore }): JSX.Element {
  const undo = (): void => store.rerun(defined({ plan: store.originalPlan.value }), store.at.value);
  return <button onClick={undo}>Undo all changes</button>;
}

/** Buttons that copy a link to the run, save it as a file, and undo the edits to the plan. */
function ShareTools({ store, shown }: PanelProps): JSX.Element {
  const statusText = useSignal('');
  const { scenario, level, seed } = shown.request;
  const hash = shown.result.traceHash;
  const download = (): void => {
    const link = document.createElement('a');
    link.href = URL.createObjectURL(new Blob([savedRunText(shown, store.step.value)], { type: 'application/json' }));
    link.download = `${scenario}-${level}-${seed}.json`;
    link.click();
    URL.revokeObjectURL(link.href);
    statusText.value = `Open it with “Open recordings”, or replay it with: grp lab replay ${link.download}`;
  };
  const copy = async (): Promise<void> => {
    const { href } = store.url();
    const isCopied = await copyText(href);
    statusText.value = isCopied ? 'The URL is copied: whoever opens it sees this moment.' : `Copy this URL: ${href}`;
  };
  return (
    <>
      <div class="tools share">
        <button onClick={() => void copy()}>Copy URL</button>
        <button onClick={download}>Save recording</button>
        {store.isChanged.value && <UndoButton store={store} />}
      </div>
      <Fold title="Trace hash">
        <code data-hash={hash}>{hash.slice(0, 16)}</code>
      </Fold>
      <p role="status" class="faint words">
        {statusText.value}
      </p>
    </>
  );
}
