// `injectFaults`, which wraps a network to simulate packet loss, duplication, delay and partitions. A partition
// is simulated by "blocking" peers, which stops the traffic with them in both directions.
//
// Datagrams are simply dropped, duplicated or held back by a timer (`faultTransport`). Streams are in fault-streams.ts.
// Except for `lossIncoming` and blocks, faults apply only to outgoing traffic.
import {
  formatAddress,
  type GrpError,
  systemClock,
  systemRandom,
  type Address,
  type BandwidthMeter,
  type Cancel,
  type Clock,
  type Random,
  type Streams,
  type Transport,
} from '@grp/core';
import { chance, parseAddress, checkOptions, checkValue, is, warn } from '@grp/core/internal';
import { checkSend, type RefusingTransport } from './datagrams.ts';
import { clockCheck, streamReports } from './edge.ts';
import { canonicalHost } from './endpoints.ts';
import { networkError, systemCode } from './errors.ts';
import { lookUp } from './lookup.ts';
import { delayOf, faultConfig, type FaultSettings, type FaultState } from './fault-state.ts';
import { faultStreams } from './fault-streams.ts';

/** Changes the faults of a running network. */
export interface Faults {
  get(): FaultSettings;
  /**
   * Changes the given settings and keeps the others. Affects only future traffic.
   * @throws GrpError CONFIG_INVALID
   */
  set(changes: Partial<FaultSettings>): void;
  /**
   * Blocks these peers in both directions, in addition to those already blocked. Datagrams are dropped. Streams stall,
   * as in a partition: new streams end with `timeout`, and open streams deliver nothing until `unblock` is called or
   * `stallTimeoutMs` expires.
   *
   * An incoming stream comes from a random port, so it is matched only by its host. Streams that come from this node's
   * own host are never matched. To separate two nodes on one host, call `block` on both of them.
   *
   * A host name blocks all its addresses as soon as it has been looked up. If the lookup fails, `onError` gets the
   * error.
   */
  block(addresses: readonly string[]): void;
  /** Unblocks all peers. */
  unblock(): void;
}

/** The options of `injectFaults`. */
export interface FaultOptions extends Partial<FaultSettings> {
  /** The clock for delays, which can be virtual. Default: the system clock. */
  readonly clock?: Clock | undefined;
  /** Decides which datagrams are affected. Default: the system's random source. */
  readonly random?: Random | undefined;
  /** How many datagrams may be delayed at the same time (default 4,096). Further datagrams are dropped and counted. */
  readonly pendingMax?: number;
  /** A stream that stays blocked for this many ms ends with `timeout` (default 40,000, as with TCP keepalive). */
  readonly stallTimeoutMs?: number;
}

/** The parts of a network that `injectFaults` needs. */
export interface FaultyParts {
  readonly transport: Transport;
  readonly streams: Streams;
  /** If given, counts injected faults as `fault.…`. */
  readonly meter?: BandwidthMeter;
  close(): Promise<void>;
}

const networkCheck = is.such('a network, as from openNetwork', (value) =>
  is.objectWith('send').holds((value as Partial<FaultyParts> | undefined)?.transport),
);
/** Checks only for an object, because `faultConfig` validates the names and values. */
const settingsCheck = is.recordOf(is.anything);
const optionChecks = {
  clock: clockCheck,
  random: is.objectWith('fork'),
  pendingMax: is.whole({ max: Infinity }),
  stallTimeoutMs: is.duration,
};

/**
 * Wraps a network so that it simulates faults. Use the result's `faults` to change them at any time. Works with any
 * `Transport` and `Streams`. Streams stay reliable: a lost segment is delayed as if it were retransmitted after 200 ms,
 * and that wait doubles with each further loss.
 * @throws GrpError CONFIG_INVALID
 * @example
 * const lossy = injectFaults(await openNetwork({ bind: '127.0.0.1:0' }), {
 *   clock,
 *   random,
 *   loss: 0.02,
 *   delayMs: 20,
 * });
 * lossy.faults.block(['10.0.0.2:7946' as Address]);
 */
export function injectFaults<Parts extends FaultyParts>(
  network: Parts,
  options: FaultOptions = {},
): Parts & { readonly faults: Faults } {
  checkValue('injectFaults', 'the network', network, networkCheck);
  checkValue('injectFaults', 'options', options, settingsCheck);
  const { clock = systemClock(), random = systemRandom(), ...rest } = options;
  const { pendingMax = 4_096, stallTimeoutMs = 40_000, ...initialFaults } = rest;
  // `isKept` makes the check refuse a value of the wrong type instead of converting it, because we ignore its result.
  checkOptions('injectFaults', { clock, random, pendingMax, stallTimeoutMs }, optionChecks, { isKept: true });

  const countFault = (what: string): void => network.meter?.drop(`fault.${what}`);
  const blocked = new Set<Address>();
  // The error reporter of the wrapped network. It is undefined unless this package has created the network's streams.
  const networkReport = streamReports.get(network.streams);
  const report = networkReport ?? warn;
  const settings = faultConfig.resolve(initialFaults);
  const state: FaultState = { settings, blocked, clock, pendingMax, stallTimeoutMs, countFault, report };
  const transport = faultTransport(network.transport, state, random.fork('datagrams'));
  const streams = faultStreams(network.streams, state, random.fork('streams'));
  if (networkReport !== undefined) streamReports.set(streams, networkReport);

  const faults: Faults = {
    get: () => state.settings,
    set(changes) {
      checkValue('faults.set', 'the changes', changes, settingsCheck);
      state.settings = faultConfig.resolve({ ...state.settings, ...changes });
    },
    block(addresses) {
      const list: unknown = addresses instanceof Set ? [...addresses] : addresses;
      checkValue('faults.block', 'the addresses', list, is.listOf(is.string));
      for (const address of addresses) {
        blocked.add(address as Address);
        // Resolve the address only if this package has created the streams. The application's own network, or the
        // simulator's, may use addresses that are not `host:port`.
        if (networkReport !== undefined) {
          blockResolved(blocked, address).then(
            () => streams.updateStalls(),
            (cause: unknown) => report(cause as GrpError),
          );
        }
      }
      streams.updateStalls();
    },
    unblock() {
      blocked.clear();
      streams.updateStalls();
    },
  };
  return {
    ...network,
    transport,
    streams,
    faults,
    async close() {
      await Promise.all([transport.close(), streams.close()]);
      await network.close();
    },
  };
}

/**
 * Also blocks `peer` in the form in which sockets report it: as a canonical IP address, or as all addresses of a host
 * name. An IP address is blocked synchronously, and a name after its lookup.
 * @throws GrpError ADDRESS_INVALID, NETWORK_HOST_UNKNOWN
 */
async function blockResolved(blocked: Set<Address>, peer: string): Promise<void> {
  const { host, port } = parseAddress(peer);
  const ip = canonicalHost(host);
  try {
    const resolved = ip === undefined ? await lookUp(host) : [{ address: ip }];
    if (!blocked.has(peer as Address)) return; // `unblock` was called meanwhile
    for (const { address } of resolved) blocked.add(formatAddress(address, port));
  } catch (cause) {
    throw networkError('NETWORK_HOST_UNKNOWN', { cause, context: { host, reason: systemCode(cause) } });
  }
}

/** Wraps `inner` so that its datagrams are dropped, duplicated and delayed as the current faults say. */
function faultTransport(inner: Transport | RefusingTransport, state: FaultState, random: Random): RefusingTransport {
  const { blocked, clock, countFault } = state;
  // The timers of the delayed datagrams.
  const pending = new Set<Cancel>();
  const sendDelayed = (to: Address, payload: Uint8Array): void => {
    const waitMs = delayOf(state.settings, random);
    if (waitMs === 0) return inner.send(to, payload);
    if (pending.size >= state.pendingMax) return countFault('delay-full');
    const copy = new Uint8Array(payload); // `slice` of a Buffer would share the sender's memory
    const cancel = clock.wakeAt(clock.now() + waitMs, () => {
      pending.delete(cancel);
      if (blocked.has(to)) countFault('blocked'); // the peer was blocked meanwhile
      else inner.send(to, copy);
    });
    pending.add(cancel);
  };
  return {
    delivery: 'best-effort',
    self: inner.self,
    maxPayloadBytes: inner.maxPayloadBytes,
    pathPayloadBytes: inner.pathPayloadBytes,
    send(to, payload) {
      if (typeof to !== 'string' || !(payload instanceof Uint8Array)) checkSend(to, payload);
      if (blocked.has(to)) return countFault('blocked');
      if (chance(random, state.settings.loss)) return countFault('loss');
      sendDelayed(to, payload);
      if (!chance(random, state.settings.duplicate)) return;
      countFault('duplicate');
      sendDelayed(to, payload);
    },
    onReceive(listener) {
      checkValue('transport.onReceive', 'the listener', listener, is.function);
      return inner.onReceive((from, payload) => {
        if (blocked.has(from)) return countFault('blocked');
        if (chance(random, state.settings.lossIncoming)) return countFault('loss-incoming');
        return listener(from, payload);
      });
    },
    // Suppress reports about blocked peers, because in a real partition no response would arrive from their host.
    onRefused(listener) {
      checkValue('transport.onRefused', 'the listener', listener, is.function);
      return 'onRefused' in inner ? inner.onRefused((peer) => !blocked.has(peer) && listener(peer)) : () => {};
    },
    close() {
      for (const cancel of pending) cancel();
      return inner.close();
    },
  };
}
