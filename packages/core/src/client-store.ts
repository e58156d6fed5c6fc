// Keeps the store of a client up to date: it probes the client's addresses, and warns when they lead to another store.
//
// A probe only reads the name of a store. `StoreIdentity` decides what follows from the names.
import { detached } from './edge/context.ts';
import { warnThrough } from './edge/stalls.ts';
import { defineErrors, type GrpError } from './errors.ts';
import { failoverDefaults } from './failover.ts';
import type { AnyLogger } from './logger.ts';
import type { Clock, Millis } from './ports.ts';
import { isExpectedStore, StoreIdentity, type KnownStore, type StoreName } from './store-identity.ts';

/** The pause between probes while a learnt address has another store. Without a final id, it doubles up to `rarelyMs`. */
const soonMs: Millis = 250;
const rarelyMs: Millis = 30_000;
/** A client whose given addresses have two stores can change between them with each request. */
const sameWarningMs: Millis = 60_000;
const warningsMax = 16;

/** What `ClientStore` needs from its client. */
export interface ClientStorePorts {
  readonly clock: Clock;
  readonly logger: AnyLogger | undefined;
  /** Of the log events, such as `kv`. */
  readonly prefix: string;
  /** The given and the learnt addresses, the one in use first. */
  readonly servers: () => readonly string[];
  /** Asks a server for its store, without demanding one. `signal` aborts when the result is no longer needed. */
  readonly nameAt: (server: string, signal: AbortSignal) => Promise<StoreName | undefined>;
  /** The store was replaced by that of this server. */
  readonly onChange: (server: string) => void;
  /** For a client of a node: `OwnStore.expected`. While it returns an id, given addresses count for nothing. */
  readonly ownStore?: (() => string | undefined) | undefined;
}

/** A `StoreIdentity` that asks for itself. It has a timer only during a probe, so an idle client costs nothing. */
export class ClientStore extends StoreIdentity {
  readonly #ports: ClientStorePorts;
  readonly #requests = new Set<AbortController>();
  /** When each message was last given. */
  readonly #warnedAt = new Map<string, Millis>();
  /** Undefined until a server has named a store. Those up to 0.4.0 do not, so nobody probes them. */
  #probedAt: Millis | undefined;
  #foundingPauseMs = soonMs;
  #isProbing = false;
  #isCancelled = false;
  #isClosed = false;

  constructor(known: KnownStore, ports: ClientStorePorts) {
    super(known);
    this.#ports = ports;
  }

  /** Whether the node of this client decides its store. */
  get isOfNode(): boolean {
    return this.#ports.ownStore?.() !== undefined;
  }

  override get id(): string | undefined {
    return this.#ports.ownStore?.() ?? super.id;
  }

  override expectedAt(server: string): string | undefined {
    return this.#ports.ownStore?.() ?? super.expectedAt(server);
  }

  override record(server: string, name: StoreName | undefined, isGiven: boolean = this.given.includes(server)): void {
    if (name === undefined || this.isOfNode) return;
    const { id: former = '', generation } = this;
    this.#probedAt ??= this.#ports.clock.now();

    super.record(server, name, isGiven);
    if (this.generation !== generation) {
      this.#foundingPauseMs = soonMs;
      this.#warn('client-store-changed', storeWarning('STORE_CHANGED', { context: { server, name, former } }));
      this.#ports.onChange(server);
    } else if (!isGiven && name !== '' && !isExpectedStore(name, this.id)) this.refused();
  }

  /** A server has responded. */
  used(): void {
    if (this.#probedAt !== undefined) this.#probeAfter(this.id === undefined ? this.#foundingPauseMs : rarelyMs, false);
  }

  /** A learnt address has another store, which may have replaced the client's. */
  refused(): void {
    this.#probeAfter(soonMs, true);
  }

  close(): void {
    this.#isClosed = true;
    this.cancelProbe();
  }

  /** For a client that can be used again after it was closed. */
  cancelProbe(): void {
    this.#isCancelled = true;
    for (const request of this.#requests) request.abort();
  }

  #probeAfter(pauseMs: Millis, wasRefused: boolean): void {
    const { clock } = this.#ports;
    if (this.isOfNode) return;
    if (this.#isProbing || this.#isClosed || clock.now() - (this.#probedAt ?? -Infinity) < pauseMs) return;

    this.#isProbing = true;
    this.#isCancelled = false;
    this.#foundingPauseMs = Math.min(2 * this.#foundingPauseMs, rarelyMs);
    void detached(() => this.#probe(wasRefused)).finally(() => {
      this.#isProbing = false;
      this.#probedAt = clock.now();
    });
  }

  async #probe(wasRefused: boolean): Promise<void> {
    const { id } = this;
    // Only a probe of all addresses shows that the store is gone. A routine probe can only warn.
    const asksAll = wasRefused || id === undefined;
    const servers = new Set([...(asksAll ? this.#ports.servers() : []), ...this.given]);
    const ask = async (server: string) => ({ server, name: await this.#nameAt(server) });
    const found = await Promise.all([...servers].map(ask));
    if (this.#isCancelled || this.id !== id) return;

    const next = this.nextStore(found);
    if (next !== undefined) this.record(next.server, next.name, true);

    const other = this.otherGiven(found);
    if (other !== undefined) {
      this.#warn('client-stores-differ', storeWarning('STORES_DIFFER', { context: { ...other, own: this.id ?? '' } }));
    }
  }

  /** Empty: the server has named no store in time. */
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

/** The warnings of a client about its store. */
const storeWarning = defineErrors({
  STORE_CHANGED: {
    kind: 'conflict',
    message: 'This client now uses the store $name at $server. Its earlier requests went to the store $former.',
    hint: 'This is normal after a restore or a recovery. Otherwise, check that all given addresses lead to one store.',
  },
  STORES_DIFFER: {
    kind: 'conflict',
    message: 'The given address $server leads to another store, $name. This client still uses the store $own.',
    hint: 'To move the client, restart it or stop its present store. Otherwise, correct the address.',
  },
});
