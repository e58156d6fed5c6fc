// Keeps a silent name server from delaying the seeds that do not need it.
import type { Address, Cancel, Clock, Millis } from '../ports.ts';

/** A name server that works has usually responded by then. */
export const lookupUsualMs: Millis = 250;
/** Seeds that need no name server have their addresses within this time. */
const gatherMs: Millis = 50;
const seedsMax = 256;

/** The addresses of some seeds, while others are still looked up. */
export interface EarlySeeds {
  /** Those that no earlier call had. */
  readonly addresses: readonly Address[];
  /** The seeds whose lookup has not ended. */
  readonly pending: readonly string[];
}

/**
 * Returns `resolve(seeds)`. If that takes unusually long, it also resolves each seed alone, and until the end passes their
 * addresses to `onEarly`. The first call comes even if there are none. For `['silent.example', '10.0.0.1']`, it comes
 * after 0.3 s with `10.0.0.1`.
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

  const gather = (): void => {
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
    if (addresses.length > 0) gather();
  };
  cancel = clock.wakeAt(clock.now() + lookupUsualMs, () => {
    cancel = undefined;
    // The lookup of all seeds reports failures.
    if (pending.size > 1) for (const seed of [...pending].slice(0, seedsMax)) resolveAlone(seed).catch(() => {});
    gather();
  });

  try {
    return await resolve(seeds);
  } finally {
    isOver = true;
    cancel?.();
  }
}
