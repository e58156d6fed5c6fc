// Keeps track of which store (which Raft group) a client is talking to, and notices when that store has been replaced,
// for example by a restore from a backup. The clients of kv, dfs, raft and chat each have one `ClientStore`.
//
// A store has an "id", which changes if the store is restored or recovered. A server reports the id as the store's
// "name". A "final" name is the id itself. If the id may still change or the server must not serve, the name has a `?`
// before the id. If the server has no store yet, the name is ''.
//
// A client has "given" addresses, which the program passed to it, and "learnt" addresses, which servers advertised. The
// client takes its id from a given address, and then requires it at every address. The rules for that, and for a change
// of store, are in `StoreIdentity` (store-identity.ts), which does no I/O.
//
// This file adds the warnings and the probes. A probe asks servers for the name of their store, and changes nothing on
// them. The client's own traffic starts the probes:
// - After an address has turned out to belong to another store, the client probes all addresses, to see whether its
//   own store still exists. Only this probe can move the client to another store.
// - While the client has no final store id, as in a group that is still being founded, it probes all addresses with
//   exponential backoff.
// - Otherwise, it probes the given addresses at most every 30 s, and warns if they lead to another store.
//
// See docs/adr/0037-a-client-knows-its-store.md.
import { detached } from './edge/context.ts';
import { warnThrough } from './edge/stalls.ts';
import { defineErrors, type GrpError } from './errors.ts';
import { failoverDefaults } from './failover.ts';
import type { AnyLogger } from './logger.ts';
import type { Clock, Millis } from './ports.ts';
import { isExpectedStore, StoreIdentity, type KnownStore, type StoreName } from './store-identity.ts';

/** The minimum pause between probes while an address belongs to another store. */
const urgentPauseMs: Millis = 250;
/** The minimum pause between routine probes. */
const routinePauseMs: Millis = 30_000;
/** The same warning is given at most once in this interval, although probes can be much more frequent. */
const sameWarningMs: Millis = 60_000;
/** How many different warnings `#warnedAt` remembers before it is cleared. */
const warningsMax = 16;

/** What `ClientStore` needs from its client. */
export interface ClientStorePorts {
  readonly clock: Clock;
  readonly logger: AnyLogger | undefined;
  /** The prefix of the log events, such as `kv`. */
  readonly prefix: string;
  /** Returns all given and learnt addresses, starting with the address in use. */
  readonly servers: () => readonly string[];
  /**
   * Asks a server for the name of its store, without requiring it to match the client's. `signal` aborts when the
   * result is no longer needed.
   */
  readonly nameAt: (server: string, signal: AbortSignal) => Promise<StoreName | undefined>;
  /** Called when the client has switched to a different store. `server` is the address that named the new store. */
  readonly onChange: (server: string) => void;
  /**
   * Only for a client that belongs to a node: the node's `OwnStore.expected`. While it returns an id, every server must
   * have that id, and the given addresses do not define the store.
   */
  readonly ownStore?: (() => string | undefined) | undefined;
}

/**
 * A `StoreIdentity` that probes the servers itself. It has timers only during a probe, so an idle client costs nothing.
 */
export class ClientStore extends StoreIdentity {
  readonly #ports: ClientStorePorts;
  /** The requests of the probe in progress. */
  readonly #requests = new Set<AbortController>();
  /** When each warning was last given, by its message. */
  readonly #warnedAt = new Map<string, Millis>();
  /**
   * When the last probe ended or, before the first probe, when a server first named its store. Routine probes do not
   * start while this is undefined, because the client has no store yet that a probe could confirm.
   */
  #probedAt: Millis | undefined;
  /** The pause between probes while the client has no final id. It doubles with each probe, up to `routinePauseMs`. */
  #foundingPauseMs = urgentPauseMs;
  #isProbing = false;
  /** Whether the probe in progress was cancelled, so that its results must be ignored. */
  #isCancelled = false;
  #isClosed = false;

  constructor(known: KnownStore, ports: ClientStorePorts) {
    super(known);
    this.#ports = ports;
  }

  /** Whether the client belongs to a node that currently dictates its store id. Such a client does not probe. */
  get isOfNode(): boolean {
    return this.#ports.ownStore?.() !== undefined;
  }

  override get id(): string | undefined {
    return this.#ports.ownStore?.() ?? super.id;
  }

  /**
   * Records the store name that a server has reported. If it names another store, the client keeps its own and probes.
   * @param name undefined if the server has not named its store, and '' if the server has no store yet
   */
  override record(server: string, name: StoreName | undefined, isGiven?: boolean): void {
    if (name === undefined || this.isOfNode) return;
    this.#probedAt ??= this.#ports.clock.now();
    super.record(server, name, isGiven);
    if (name !== '' && !isExpectedStore(name, this.id)) this.refused();
  }

  /** Call this when a server has responded. It starts a probe if one is due. */
  used(): void {
    if (this.#probedAt === undefined) return;
    this.#probeIfDue(this.id === undefined ? this.#foundingPauseMs : routinePauseMs, { wasRefused: false });
  }

  /**
   * Call this when an address belongs to another store. That store may have replaced the client's, so this starts a
   * probe unless one is running or has just ended.
   */
  refused(): void {
    this.#probeIfDue(urgentPauseMs, { wasRefused: true });
  }

  close(): void {
    this.#isClosed = true;
    this.cancelProbe();
  }

  /** Aborts the probe in progress, but allows later probes. This is for clients that can be reused after closing. */
  cancelProbe(): void {
    this.#isCancelled = true;
    for (const request of this.#requests) request.abort();
  }

  /** Starts a probe in the background, unless one is running or the last one ended less than `pauseMs` ago. */
  #probeIfDue(pauseMs: Millis, { wasRefused }: { readonly wasRefused: boolean }): void {
    const { clock } = this.#ports;
    if (this.isOfNode) return;
    if (this.#isProbing || this.#isClosed || clock.now() - (this.#probedAt ?? -Infinity) < pauseMs) return;

    this.#isProbing = true;
    this.#isCancelled = false;
    this.#foundingPauseMs = Math.min(2 * this.#foundingPauseMs, routinePauseMs);
    void detached(() => this.#probe(wasRefused)).finally(() => {
      this.#isProbing = false;
      this.#probedAt = clock.now();
    });
  }

  async #probe(wasRefused: boolean): Promise<void> {
    const { id } = this;
    // Only a probe of all addresses can show that the client's store is gone. A routine probe asks just the given
    // addresses, so it can lead to a warning but not to a change of store.
    const asksAll = wasRefused || id === undefined;
    const servers = new Set([...(asksAll ? this.#ports.servers() : []), ...this.given]);
    const ask = async (server: string) => ({ server, name: await this.#nameAt(server) });
    const results = await Promise.all([...servers].map(ask));
    // If the id has changed during the probe, the results may be stale.
    if (this.#isCancelled || this.id !== id) return;

    const next = asksAll ? this.nextStore(results) : undefined;
    if (next !== undefined) this.adopt(next.name);
    if (next !== undefined && id !== undefined) {
      this.#warn('client-store-changed', storeWarning('STORE_CHANGED', { context: { ...next, former: id } }));
      this.#ports.onChange(next.server);
    }

    const other = this.otherGiven(results);
    if (other !== undefined) {
      this.#warn('client-stores-differ', storeWarning('STORES_DIFFER', { context: { ...other, own: this.id ?? '' } }));
    }
  }

  /** Asks one server for its store name. Returns '' if the request fails or times out, or the server names no store. */
  async #nameAt(server: string): Promise<StoreName> {
    const { clock, nameAt } = this.#ports;
    const request = new AbortController();
    const cancel = clock.wakeAt(clock.now() + failoverDefaults.connectMs, () => request.abort());
    const aborted = new Promise((resolve) => request.signal.addEventListener('abort', resolve));
    this.#requests.add(request);

    try {
      const name = await Promise.race([nameAt(server, request.signal), aborted]);
      return typeof name === 'string' ? name : '';
    } catch {
      return ''; // the client's own requests report why a server cannot be reached
    } finally {
      cancel();
      request.abort();
      this.#requests.delete(request);
    }
  }

  #warn(event: string, warning: GrpError): void {
    const { clock, logger, prefix } = this.#ports;
    if (clock.now() - (this.#warnedAt.get(warning.message) ?? -Infinity) < sameWarningMs) return;

    if (this.#warnedAt.size >= warningsMax) this.#warnedAt.clear();
    this.#warnedAt.set(warning.message, clock.now());
    warnThrough(logger, `${prefix}.${event}`, warning);
  }
}

const storeWarning = defineErrors({
  STORE_CHANGED: {
    kind: 'conflict',
    message: 'This client now uses the store $name at $server. Its earlier requests went to the store $former.',
    hint: 'This is normal after a restore or a recovery. Otherwise, check that all given addresses lead to one store.',
  },
  STORES_DIFFER: {
    kind: 'conflict',
    message: 'The given address $server leads to another store, $name. This client still uses the store $own.',
    hint: "Correct the address. To move the client instead, restart it with only the other store's addresses.",
  },
});
