// Resolves seeds, which are the addresses or host names through which a node joins a cluster. A name server that does
// not respond can block a lookup for many seconds. `resolveEarly` keeps that from delaying the other seeds, such as
// plain IP addresses.
import type { Address, Cancel, Clock, Millis } from '../ports.ts';

/** A working name server usually responds within this time. */
export const lookupUsualMs: Millis = 250;
/** How long results are collected before they are reported. This is enough for seeds that need no name server. */
const gatherMs: Millis = 50;
/** At most this many seeds are resolved individually. */
const seedsMax = 256;

/** A partial result, which is reported while other seeds are still being looked up. */
export interface EarlySeeds {
  /** The addresses that have been found since the previous report. */
  readonly addresses: readonly Address[];
  /** The seeds that have no result yet. */
  readonly pending: readonly string[];
}

/**
 * Returns the result of `resolve(seeds)`. If that takes longer than `lookupUsualMs`, this also resolves each seed
 * individually, and reports the addresses to `onEarly` as they arrive, until the full lookup ends. The first report is
 * made even if it has no addresses.
 *
 * For example, with the seeds `['silent.example', '10.0.0.1']`, `onEarly` gets `10.0.0.1` after 0.3 s.
 */
export async function resolveEarly<Found extends { readonly addresses: readonly Address[] }>(
  { resolve, clock }: { readonly resolve: (seeds: readonly string[]) => Promise<Found>; readonly clock: Clock },
  seeds: readonly string[],
  onEarly: (early: EarlySeeds) => void,
): Promise<Found> {
  const pending = new Set(seeds);
  const fresh: Address[] = [];
  let isOver = false;
  let cancel: Cancel | undefined;

  const scheduleReport = (): void => {
    if (isOver || cancel !== undefined) return;
    cancel = clock.wakeAt(clock.now() + gatherMs, () => {
      cancel = undefined;
      onEarly({ addresses: fresh.splice(0), pending: [...pending] });
    });
  };
  const resolveAlone = async (seed: string): Promise<void> => {
    const { addresses } = await resolve([seed]);
    pending.delete(seed);
    fresh.push(...addresses);
    if (addresses.length > 0) scheduleReport();
  };
  cancel = clock.wakeAt(clock.now() + lookupUsualMs, () => {
    cancel = undefined;
    // Failures can be ignored here, because the full lookup reports them.
    if (pending.size > 1) for (const seed of [...pending].slice(0, seedsMax)) resolveAlone(seed).catch(() => {});
    scheduleReport();
  });

  try {
    return await resolve(seeds);
  } finally {
    isOver = true;
    cancel?.();
  }
}
