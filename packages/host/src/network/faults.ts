// Fault injection for the networks of a node: loss, delay, duplicates and blocked addresses.
import { formatAddress, type Address, type Random } from '@grp/core';
import { defined, parseAddress, fnv1a } from '@grp/core/internal';
import type { Faults, FaultSettings, Network } from '@grp/transport-udp';
import type { ResolvedOptions } from '../options/options.ts';
import type { HostParts } from './ports.ts';

/** The faults of a node, as the HTTP API shows them. */
export interface NodeFaults extends FaultSettings {
  /** Addresses that are blocked in both directions. */
  readonly block: readonly Address[];
}

/** A change of the faults. `block` replaces the whole list. */
export type FaultChange = Partial<FaultSettings> & { readonly block?: readonly string[] | undefined };

/** Controls the faults of all networks of a node together. Each port between nodes has a network of its own. */
export class FaultSet {
  readonly #controls: readonly Faults[];
  #blocked: readonly Address[] = [];

  constructor(controls: readonly Faults[]) {
    this.#controls = controls;
  }

  get(): NodeFaults {
    const none = { loss: 0, lossIncoming: 0, delayMs: 0, delayJitterMs: 0, duplicate: 0 };
    return { ...(this.#controls[0]?.get() ?? none), block: this.#blocked };
  }

  /**
   * Changes the given faults, and leaves the others as they are.
   * @throws GrpError ADDRESS_INVALID, CONFIG_INVALID, in which case nothing has changed
   */
  set({ block, ...settings }: FaultChange): void {
    const wanted = block?.map((text) => {
      const { host, port } = parseAddress(text);
      return formatAddress(host, port);
    });
    for (const control of this.#controls) control.set(settings);
    if (wanted === undefined) return;
    // `unblock` clears the whole list, including the addresses that are to stay blocked. So call it only if an address
    // has been removed from the list.
    const isAnyRemoved = this.#blocked.some((address) => !wanted.includes(address));
    for (const control of this.#controls) {
      if (isAnyRemoved) control.unblock();
      control.block(wanted);
    }
    this.#blocked = [...new Set(wanted)];
  }
}

/**
 * Wraps the network of a role so that it injects the faults that the node's options ask for.
 * @param offset the role's port offset, which gives each network its own sequence of random numbers
 * @throws GrpError CONFIG_INVALID
 */
export function withFaults(network: Network, given: ResolvedOptions['given'], parts: HostParts, offset: number) {
  const { loss, delayMs, duplicate, seed } = given;
  const random = seed === undefined ? parts.random : faultRandom(`${seed}/${given.name ?? ''}`);
  const faults = { ...defined(given.faults ?? {}), ...defined({ loss, delayMs, duplicate }) };
  return parts.injectFaults(network, { clock: parts.clock, random: random.fork(`faults-${offset}`), ...faults });
}

/**
 * Returns a generator whose numbers depend only on `seed`, so that the next run can repeat the same faults. The numbers
 * are predictable, so never use them for keys, names or timers.
 */
export function faultRandom(seed: string): Random {
  let state = hash(seed);
  return {
    // mulberry32 (Tommy Ettinger).
    nextU32() {
      state = (state + 0x6d2b79f5) | 0;
      let mixed = Math.imul(state ^ (state >>> 15), state | 1);
      mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
      return (mixed ^ (mixed >>> 14)) >>> 0;
    },
    fork: (label) => faultRandom(`${seed}/${label}`),
  };
}

/** FNV-1a (Fowler, Noll, Vo) with the final mix of MurmurHash3, so that similar seeds give different sequences. */
function hash(text: string): number {
  let value = fnv1a(text);
  value = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  value = Math.imul(value ^ (value >>> 13), 0xc2b2ae35);
  return value ^ (value >>> 16);
}
