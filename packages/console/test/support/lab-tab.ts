// A browser tab with the lab's store, but without a browser: the URL and the history are stubs.
import { expect, vi } from 'vitest';
import type { LabRequest } from '../../src/lab/catalogue.ts';
import { momentAt } from '../../src/lab/moment.ts';
import type { Shown } from '../../src/lab/shown.ts';
import { shrink, simulate, type WorkerRequest } from '../../src/lab/simulation.ts';
import { parseRoute, type Route } from '../../src/route.ts';
import { catalogue } from './fault-buttons.ts';

// The store's types need those of a browser, which the tests do not have.
const file = '../../page/lab/store.ts';

interface Signal<Value> {
  value: Value;
}

/** The part of `LabStore` that the tests use. */
export interface Tab {
  readonly place: Signal<string>;
  readonly problem: Signal<string>;
  readonly statusText: Signal<string>;
  readonly request: Signal<LabRequest>;
  readonly shown: Signal<Shown | undefined>;
  readonly beside: Signal<Shown | undefined>;
  readonly step: Signal<number | undefined>;
  readonly at: Signal<number>;
  readonly hidden: Signal<ReadonlySet<string>>;
  readonly selected: Signal<string | undefined>;
  readonly showsCone: Signal<boolean>;
  readonly isAsking: Signal<boolean>;
  readonly isBusy: Signal<boolean>;
  readonly isPlaying: Signal<boolean>;
  readonly isChanged: Signal<boolean>;
  rerun(change: Partial<LabRequest>, at?: number): void;
  reveal(guess: number | undefined): void;
  move(direction: 1 | -1): void;
  compare(): void;
  addRunToAnswer(): void;
  askNodesAgain(): void;
  open(route: Route): void;
  shrink(checker: string): Promise<void>;
  openFiles(files: readonly File[]): Promise<void>;
  url(): URL;
}

/** Opens a tab. Only the last one can write its URL. The caller must use fake timers, and unstub the globals. */
export async function openTab(hash: string, recorded?: () => Promise<readonly object[]>): Promise<Tab> {
  const location = {
    hash,
    get href(): string {
      return `http://lab.test/${location.hash}`;
    },
  };
  vi.stubGlobal('addEventListener', () => {});
  vi.stubGlobal('matchMedia', () => ({ matches: true }));
  vi.stubGlobal('location', location);
  vi.stubGlobal('history', { replaceState: (_: null, __: string, next: string) => void (location.hash = next) });
  const { LabStore } = (await import(file)) as { readonly LabStore: new (parts: object) => Tab };
  const simulator = (asked: Extract<WorkerRequest, { readonly type: 'run' | 'shrink' }>) =>
    asked.type === 'run' ? simulate(catalogue, asked.request, () => 0) : shrink(asked.request, asked.checker);
  return settled(new LabStore({ route: parseRoute(hash), catalogue, simulator, recorded }));
}

/** Waits until the tab has finished its simulation. */
export async function settled(tab: Tab): Promise<Tab> {
  while (tab.isBusy.value) await new Promise((resolve) => setImmediate(resolve));
  return tab;
}

/** Opens the sender's link in a new tab, and checks that both show the same. Returns the new tab. */
export async function share(sender: Tab): Promise<Tab> {
  const receiver = await openTab(sender.url().hash);
  expect(screenOf(receiver)).toEqual(screenOf(sender));
  return receiver;
}

/** Returns everything from which the page draws a run. */
function screenOf({ place, problem, shown, beside, step, at, hidden, selected, showsCone, isAsking }: Tab): object {
  return {
    page: [place.value, problem.value, step.value, isAsking.value],
    runs: [shown.value, beside.value].map((run) => [run?.request, run?.result.traceHash]),
    at: at.value,
    wall: shown.value && momentAt(shown.value.timeline, at.value),
    diagram: [hidden.value, showsCone.value && selected.value],
  };
}
