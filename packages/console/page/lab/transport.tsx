// The controls below the lab's space-time diagram: the playback bar (the "transport", as on a tape recorder), the
// keyboard shortcuts and the legend.
//
// A run is simulated completely before it is shown, so playing or stepping only moves the "cursor", the virtual time
// that the user is looking at (`store.at`). All state is in the `LabStore`. While a lesson asks the user to predict the
// outcome (`store.isAsking`), the controls that would reveal it are unavailable.
//
// `shown` is the run on screen, and its diagram has a "lane" for each process. The "cone" is a highlight of the events
// that may have caused, or been caused by, the selected process's state at the cursor. `store.beside` is an earlier run
// that the user has kept for comparison.
import type { JSX } from 'preact';
import { useMemo, useRef } from 'preact/hooks';
import { checksAt } from '../../src/lab/simulation.ts';
import type { Shown } from '../../src/lab/shown.ts';
import type { Theme } from '../browser.ts';
import { Control } from '../icons.tsx';
import { type Ink, inkOf, readPalette } from './palette.ts';
import type { LabStore } from './store.ts';

/** Returns the virtual time at which the run first violates a guarantee, or undefined if it violates none. */
function firstViolationAt({ result, diagram }: Shown): number | undefined {
  // A check's `at` is when its guarantee first breaks. That does not depend on the cursor, so any cursor will do here.
  const checks = checksAt([], result.violations, { at: 0, endsAt: diagram.endsAt });
  const times = checks.flatMap(({ at }) => (at === undefined ? [] : [at]));
  return times.length === 0 ? undefined : Math.min(...times);
}

/** Moves the cursor to the first violation, selects the process that caused it, and expands the list of guarantees. */
function goToViolation(store: LabStore, shown: Shown): void {
  const at = firstViolationAt(shown);
  if (at === undefined || store.isAsking.value) return;
  store.showsChecks.value = true;
  const { lanes } = shown.diagram;
  const first = shown.result.violations.find((violation) => violation.at === at);
  store.at.value = at;
  if (first?.node !== undefined && lanes.includes(first.node)) store.selected.value = first.node;
}

export function PlayButton({
  isPlaying,
  onClick,
}: {
  readonly isPlaying: boolean;
  readonly onClick: () => void;
}): JSX.Element {
  return (
    <button class="primary play" aria-label={isPlaying ? 'Pause' : 'Play'} onClick={onClick}>
      <Control kind={isPlaying ? 'pause' : 'play'} /> {isPlaying ? 'Pause' : 'Play'}
    </button>
  );
}

/**
 * The playback bar, which plays the run, steps through its events, and has a slider for the cursor. While a question is
 * open, the bar ends at the time of the question.
 */
export function Transport({ store, shown }: { readonly store: LabStore; readonly shown: Shown }): JSX.Element {
  const endsAt = store.endsAt.value;
  const at = store.at.value;
  const violationAt = firstViolationAt(shown);
  const go = (to: number) => () => (store.at.value = to);
  // The slider jumps as soon as a finger touches it. If the finger then scrolls the page, the jump is undone.
  const beforePress = useRef(at);
  return (
    <div class="transport">
      <button onClick={go(0)} aria-label="To the beginning">
        <Control kind="first" />
      </button>
      <button onClick={() => store.move(-1)} aria-label="One event back">
        <Control kind="back" />
      </button>
      <PlayButton isPlaying={store.isPlaying.value} onClick={() => store.togglePlay()} />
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
        step="any"
        value={at}
        onPointerDown={() => (beforePress.current = store.at.value)}
        onPointerCancel={() => store.seek(beforePress.current)}
        onInput={({ currentTarget: { valueAsNumber } }) => (store.at.value = sliderTime(valueAsNumber, endsAt))}
      />
      <output>{at.toFixed(1)} ms</output>
      <select
        aria-label="Speed"
        value={store.speed.value}
        onChange={({ currentTarget: { value } }) => (store.speed.value = Number(value))}
      >
        {/* A speed is in virtual ms per real second. */}
        {[10, 50, 200, 1_000].map((speed) => (
          <option key={speed} value={speed}>
            {speed === 1_000 ? 'real time' : `1/${1_000 / speed}`}
          </option>
        ))}
      </select>
      {!store.isAsking.value && <OtherViews store={store} shown={shown} violationAt={violationAt} />}
    </div>
  );
}

/** Rounds the slider's value to 0.1 ms. Its right end is the exact end of the run, so that the last event is shown. */
function sliderTime(value: number, endsAt: number): number {
  return value > endsAt - 0.05 ? endsAt : Math.round(value * 10) / 10;
}

interface OtherViewsProps {
  readonly store: LabStore;
  readonly shown: Shown;
  readonly violationAt: number | undefined;
}

/**
 * Buttons that show causes and effects, compare two runs, and jump to the first violation. The last two are omitted for
 * a recording of real nodes, which cannot be run again and is not checked for violations.
 */
function OtherViews({ store, shown, violationAt }: OtherViewsProps): JSX.Element {
  return (
    <>
      <button
        aria-pressed={store.showsCone.value}
        title="What may have caused this instant of the selected process (blue), and what it may have caused (amber)"
        onClick={() => (store.showsCone.value = !store.showsCone.value)}
      >
        Causes of {store.selected.value}
      </button>
      {store.isSimulated.value && (
        <button
          aria-pressed={store.beside.value !== undefined}
          title="Keeps this run, so that what you change is shown beside it: one fault more, another level, another seed"
          onClick={() => store.compare()}
        >
          Compare
        </button>
      )}
      {store.isSimulated.value && (
        <button disabled={violationAt === undefined} onClick={() => goToViolation(store, shown)}>
          First violation
        </button>
      )}
    </>
  );
}

/** Handles the keyboard shortcuts while the diagram has the focus. */
export function handleKey(event: KeyboardEvent, store: LabStore, shown: Shown): void {
  const endsAt = store.endsAt.value;
  const actions: Readonly<Record<string, () => void>> = {
    ArrowRight: () => store.move(1),
    ArrowLeft: () => store.move(-1),
    Home: () => (store.at.value = 0),
    End: () => (store.at.value = endsAt),
    PageDown: () => (store.at.value = Math.min(endsAt, store.at.value + 50)),
    PageUp: () => (store.at.value = Math.max(0, store.at.value - 50)),
    ' ': () => store.togglePlay(),
    c: () => (store.showsCone.value = !store.showsCone.value),
    v: () => goToViolation(store, shown),
    ArrowDown: () => selectNextLane(store, shown, 1),
    ArrowUp: () => selectNextLane(store, shown, -1),
  };
  const action = actions[event.key];
  if (action === undefined || event.ctrlKey || event.altKey || event.metaKey) return;
  event.preventDefault();
  action();
}

/** Selects the process below (1) or above (-1) the selected one, and wraps around at the ends. */
function selectNextLane(store: LabStore, { diagram: { lanes } }: Shown, direction: number): void {
  const index = lanes.indexOf(store.selected.value ?? '');
  store.selected.value = lanes[(index + direction + lanes.length) % lanes.length];
}

interface LegendProps {
  readonly store: LabStore;
  readonly shown: Shown;
  readonly theme: Theme;
}

/** Explains the diagram's arrows and symbols. Clicking on a kind of message hides or shows those messages. */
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
          <Arrow ink={inkOf(kind, palette)} /> {kind === 'relay-ping' ? 'relay-ping (indirect ping)' : kind}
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
      <span class="faint for-mouse">wheel moves, ctrl + wheel zooms, arrow keys step</span>
      <span class="faint for-touch">a swipe moves, a tap sets the cursor</span>
    </div>
  );
}

/** A sample arrow for the legend. An `Ink` is the colour and the arrowhead of one kind of message. */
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
