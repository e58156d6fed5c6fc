import type { Plan } from '@grp/lab';
import { useSignal } from '@preact/signals';
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { faultsOf, linkFaults, messageFaults, stepText, withFault } from '../../src/lab/faults.ts';
import { checksAt } from '../../src/lab/simulation.ts';
import type { Theme } from '../browser.ts';
import { Control } from '../icons.tsx';
import { Panel } from '../panel.tsx';
import { type Ink, inkOf, readPalette } from './palette.ts';
import type { PanelProps } from './panels.tsx';
import type { LabStore, Shown } from './store.ts';

/** Where the first checker breaks; undefined when all hold. */
function firstBreak({ result, diagram }: Shown): number | undefined {
  const checks = checksAt([], result.violations, { at: 0, endsAt: diagram.endsAt });
  const times = checks.flatMap(({ at }) => (at === undefined ? [] : [at]));
  return times.length === 0 ? undefined : Math.min(...times);
}

/** Goes to the event that breaks a promise first, and selects its process. */
function goToBreak(store: LabStore, shown: Shown): void {
  const at = firstBreak(shown);
  if (at === undefined) return;
  const { lanes } = shown.diagram;
  const first = shown.result.violations.find((violation) => violation.at === at);
  store.at.value = at;
  if (first?.node !== undefined && lanes.includes(first.node)) store.selected.value = first.node;
}

/** The cursor through time: play, step, drag. */
export function Transport({ store, shown }: { readonly store: LabStore; readonly shown: Shown }): JSX.Element {
  const { endsAt } = shown.diagram;
  const at = store.at.value;
  const broken = firstBreak(shown);
  const go = (to: number) => () => (store.at.value = to);
  return (
    <div class="transport">
      <button onClick={go(0)} aria-label="To the beginning">
        <Control kind="first" />
      </button>
      <button onClick={() => store.move(-1)} aria-label="One event back">
        <Control kind="back" />
      </button>
      <button
        class="primary"
        aria-label={store.isPlaying.value ? 'Stop' : 'Play'}
        onClick={() => {
          if (at >= endsAt) store.at.value = 0;
          store.isPlaying.value = !store.isPlaying.value;
        }}
      >
        <Control kind={store.isPlaying.value ? 'pause' : 'play'} />
      </button>
      <button onClick={() => store.move(1)} aria-label="One event on">
        <Control kind="on" />
      </button>
      <button onClick={go(endsAt)} aria-label="To the end">
        <Control kind="last" />
      </button>
      <input
        type="range"
        aria-label="Virtual time"
        aria-valuetext={`${at.toFixed(1)} ms`}
        min={0}
        max={Math.max(1, endsAt)}
        step={0.1}
        value={at}
        onInput={({ currentTarget: { valueAsNumber } }) => (store.at.value = valueAsNumber)}
      />
      <output>{at.toFixed(1)} ms</output>
      <select
        aria-label="Speed"
        value={store.speed.value}
        onChange={({ currentTarget: { value } }) => (store.speed.value = Number(value))}
      >
        {[10, 50, 200, 1_000].map((speed) => (
          <option key={speed} value={speed}>
            {speed === 1_000 ? 'real time' : `1/${1_000 / speed}`}
          </option>
        ))}
      </select>
      <OtherViews store={store} shown={shown} broken={broken} />
    </div>
  );
}

interface OtherViewsProps {
  readonly store: LabStore;
  readonly shown: Shown;
  readonly broken: number | undefined;
}

/** Other ways to look at the run. */
function OtherViews({ store, shown, broken }: OtherViewsProps): JSX.Element {
  return (
    <>
      <button
        aria-pressed={store.showsCone.value}
        title="What may have caused this instant of the selected process (blue), and what it may have caused (amber)"
        onClick={() => (store.showsCone.value = !store.showsCone.value)}
      >
        Causes of {store.selected.value}
      </button>
      {store.recording.value === '' && (
        <button
          aria-pressed={store.beside.value !== undefined}
          title="Keeps this run, so that what you change is shown beside it: one fault more, another level, another seed"
          onClick={() => store.compare()}
        >
          Compare
        </button>
      )}
      {store.recording.value === '' && (
        <button disabled={broken === undefined} onClick={() => goToBreak(store, shown)}>
          First violation
        </button>
      )}
    </>
  );
}

/** Keys over the diagram. */
export function handleKey(event: KeyboardEvent, store: LabStore, shown: Shown): void {
  const { endsAt } = shown.diagram;
  const actions: Readonly<Record<string, () => void>> = {
    ArrowRight: () => store.move(1),
    ArrowLeft: () => store.move(-1),
    Home: () => (store.at.value = 0),
    End: () => (store.at.value = endsAt),
    PageDown: () => (store.at.value = Math.min(endsAt, store.at.value + 50)),
    PageUp: () => (store.at.value = Math.max(0, store.at.value - 50)),
    ' ': () => (store.isPlaying.value = !store.isPlaying.value),
    c: () => (store.showsCone.value = !store.showsCone.value),
    v: () => goToBreak(store, shown),
    ArrowDown: () => select(store, shown, 1),
    ArrowUp: () => select(store, shown, -1),
  };
  const action = actions[event.key];
  if (action === undefined || event.ctrlKey || event.altKey || event.metaKey) return;
  event.preventDefault();
  action();
}

function select(store: LabStore, { diagram: { lanes } }: Shown, direction: number): void {
  const index = lanes.indexOf(store.selected.value ?? '');
  store.selected.value = lanes[(index + direction + lanes.length) % lanes.length];
}

interface LegendProps {
  readonly store: LabStore;
  readonly shown: Shown;
  readonly theme: Theme;
}

/** Explains the lines and signs. Kinds of messages can be hidden here. */
export function Legend({ store, shown, theme }: LegendProps): JSX.Element {
  const palette = useMemo(readPalette, [theme]);
  const hidden = store.hidden.value;
  const toggle = (kind: string): void => {
    const next = new Set(hidden);
    if (!next.delete(kind)) next.add(kind);
    store.hidden.value = next;
  };
  return (
    <div class="kinds">
      {shown.diagram.kinds.map((kind) => (
        <button key={kind} aria-pressed={!hidden.has(kind)} onClick={() => toggle(kind)}>
          <Arrow ink={inkOf(kind, palette)} /> {kind}
        </button>
      ))}
      <span>
        <svg viewBox="0 0 34 12" aria-hidden="true">
          <path d="M2 6H28" stroke="var(--blue)" stroke-width="1.8" stroke-dasharray="5 4" />
        </svg>
        sent again
      </span>
      <span>
        <svg viewBox="0 0 34 12" aria-hidden="true">
          <path d="M2 6H22" stroke="var(--blue)" stroke-width="1.8" />
          <path d="M20 2l8 8M28 2l-8 8" stroke="var(--red)" stroke-width="2.2" />
        </svg>
        lost
      </span>
      <span>
        <svg viewBox="0 0 34 12" aria-hidden="true">
          <circle cx="8" cy="6" r="3.2" fill="var(--panel)" stroke="var(--soft)" stroke-width="1.6" />
          <path d="M11 10H24" stroke="var(--amber)" stroke-width="3" />
          <rect x="23" y="1" width="10" height="10" fill="var(--blue)" stroke="var(--ink)" stroke-width="1.4" />
        </svg>
        received, held back, delivered
      </span>
      <span class="faint">wheel moves, ctrl + wheel zooms, arrow keys step</span>
    </div>
  );
}

function Arrow({ ink: { colour, head } }: { readonly ink: Ink }): JSX.Element {
  const heads = {
    full: <path d="M24 2 33 6 24 10Z" fill={colour} />,
    open: <path d="M25 1.5 32 6 25 10.5" fill="none" stroke={colour} stroke-width="1.8" />,
    diamond: <path d="M20 6 26 2 33 6 26 10Z" fill={colour} />,
    dot: <circle cx="29" cy="6" r="2.4" fill={colour} />,
  };
  return (
    <svg viewBox="0 0 34 12" aria-hidden="true">
      <path d="M1 6H27" stroke={colour} stroke-width="1.8" />
      {heads[head]}
    </svg>
  );
}

/** The steps of the plan. More can be added at the cursor. */
export function PlanPanel({ store, shown: { diagram } }: PanelProps): JSX.Element | null {
  const { plan } = store.request.value;
  if (plan === undefined) return null;
  const at = store.at.value;
  const { lanes } = diagram;
  const node = store.selected.value ?? lanes[0] ?? 'n1';
  const others = lanes.filter((lane) => lane !== node);
  const peer = others.find((lane) => lane === store.peer.value) ?? others[0] ?? '';
  const message = store.message.value;
  const buttons = (faults: ReturnType<typeof faultsOf>, place = { node, peer, at }): JSX.Element[] =>
    faults.map(({ kind, name }) => (
      <button key={kind} onClick={() => store.ask({ plan: withFault(plan, { kind, lanes, ...place }) }, place.at)}>
        {name}
      </button>
    ));
  return (
    <Panel
      id="plan"
      title="What happens"
      note={store.isOwnPlan.value ? "the scenario's own plan" : 'changed; the URL holds it'}
    >
      {store.lesson.value.name === 'quorum' && <QuorumSizes store={store} plan={plan} />}
      <p class="faint">
        Add something at the cursor, {at.toFixed(1)} ms: the past stays, the future is run anew. A click on a lane or on
        a message chooses the process, or the message and its link.
      </p>
      <fieldset class="faults">
        <legend>
          <Choice label="Process" value={node} lanes={lanes} onChange={(lane) => (store.selected.value = lane)} />
        </legend>
        {buttons(faultsOf(store.lesson.value.system))}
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
          {buttons(linkFaults)}
        </fieldset>
      )}
      {message !== undefined && (
        <fieldset class="faults">
          <legend>
            {message.kind} {message.label}, {lanes[message.from]} → {lanes[message.to]}
          </legend>
          {buttons(messageFaults, {
            node: lanes[message.from] ?? '',
            peer: lanes[message.to] ?? '',
            at: message.sentAt,
          })}
        </fieldset>
      )}
      <fieldset class="faults">
        <legend>Network</legend>
        {buttons([{ kind: 'heal', name: 'heal all cuts and splits' }])}
      </fieldset>
      <Steps store={store} plan={plan} />
      <Recording store={store} />
    </Panel>
  );
}

function Steps({ store, plan }: { readonly store: LabStore; readonly plan: Plan }): JSX.Element {
  const at = store.at.value;
  const steps = plan.steps.toSorted((one, other) => one.at - other.at);
  return (
    <ol class="steps">
      {steps.map((step, index) => (
        <li key={`${index} ${stepText(step)}`} class={step.at <= at ? 'past' : ''}>
          <span class="mono">{step.at} ms</span>
          <span>{stepText(step)}</span>
          <button
            aria-label={`Leave out: ${stepText(step)}`}
            onClick={() => store.ask({ plan: { ...plan, steps: steps.toSpliced(index, 1) } }, at)}
          >
            ×
          </button>
        </li>
      ))}
    </ol>
  );
}

/** The replication factor, and how many must respond. */
function QuorumSizes({ store, plan }: { readonly store: LabStore; readonly plan: Plan }): JSX.Element {
  const [, w = '2', r = '2'] = /^w(\d)r(\d)$/.exec(store.request.value.level) ?? [];
  const quorum = plan.quorum ?? { w: Number(w), r: Number(r) };
  const { founders: n } = plan;
  const set = (change: { readonly n?: number; readonly w?: number; readonly r?: number }): void => {
    const founders = change.n ?? n;
    const size = { ...quorum, ...change };
    const least = (one: number): number => Math.min(founders, Math.max(1, one));
    store.ask({ plan: { ...plan, founders, quorum: { w: least(size.w), r: least(size.r) } } });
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

function Recording({ store }: { readonly store: LabStore }): JSX.Element {
  const said = useSignal('');
  const { scenario, level, seed } = store.request.value;
  const hash = store.shown.value?.result.traceHash ?? '';
  const download = (): void => {
    const { plan } = store.request.value;
    const recording = { schema: 'grp.lab.recording/1', scenario, level, seed, plan, traceHash: hash };
    const link = document.createElement('a');
    link.href = URL.createObjectURL(new Blob([JSON.stringify(recording, undefined, 2)], { type: 'application/json' }));
    link.download = `${scenario}-${level}-${seed}.json`;
    link.click();
    URL.revokeObjectURL(link.href);
    said.value = `Replay it with: grp lab replay ${link.download}`;
  };
  const copy = (): void => {
    const { href } = store.url();
    navigator.clipboard.writeText(href).then(
      () => (said.value = 'The URL is copied: whoever opens it sees this moment.'),
      () => (said.value = href),
    );
  };
  return (
    <>
      <p class="key">
        <span>
          trace hash <code data-hash={hash}>{hash.slice(0, 16)}</code>
        </span>
      </p>
      <div class="tools">
        <button onClick={copy}>Copy URL</button>
        <button onClick={download}>Save recording</button>
        {!store.isOwnPlan.value && (
          <button onClick={() => location.assign(`#/lab/${scenario}?level=${level}&seed=${seed}&t=${store.at.value}`)}>
            Undo all changes
          </button>
        )}
      </div>
      <p role="status" class="faint">
        {said.value}
      </p>
    </>
  );
}
