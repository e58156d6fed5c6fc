import { afterEach, expect, test, vi } from 'vitest';
import { makeCatalogue, simulate } from '../src/lab/simulation.ts';
import { parseRoute } from '../src/route.ts';

// Its types need those of a browser, which the other tests do not have.
const file = '../page/lab/store.ts';

afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

test('the URL follows the run, but does not replace a link that the reader has just followed', async () => {
  vi.useFakeTimers();
  const location = { hash: '#/lab/gms2-crash' };
  vi.stubGlobal('addEventListener', () => {});
  vi.stubGlobal('location', location);
  vi.stubGlobal('history', { replaceState: (_: null, __: string, hash: string) => void (location.hash = hash) });
  const { LabStore } = (await import(file)) as {
    readonly LabStore: new (parts: object) => { ask(change: { readonly seed: number }): void };
  };
  const catalogue = makeCatalogue();
  const simulator = ({ request }: { readonly request: Parameters<typeof simulate>[1] }) =>
    simulate(catalogue, request, () => 0);
  const store = new LabStore({ route: parseRoute(location.hash), catalogue, simulator });
  store.ask({ seed: 2 });
  await vi.advanceTimersByTimeAsync(1_000);
  expect(location.hash).toContain('seed=2');
  store.ask({ seed: 3 });
  location.hash = '#/lab/raft'; // the browser tells the page a moment later
  await vi.advanceTimersByTimeAsync(1_000);
  expect(location.hash).toBe('#/lab/raft');
});
