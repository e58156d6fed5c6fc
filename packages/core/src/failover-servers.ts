// What a client knows about the servers of a Raft group: their addresses, its guess at the leader, and which of them
// have been slow. All calls of a client share one `FailoverServers`. failover.ts decides when to ask which server.
import { tryParseAddress } from './address.ts';
import { checkValue, is } from './edge/checks.ts';
import type { Millis, Random } from './ports.ts';
import { Advances } from './progress.ts';
import { below } from './random.ts';
import { SlowServers } from './slow-servers.ts';

/** The maximum number of advertised addresses that a client keeps. The same limit applies to former addresses. */
const learntMax = 64;

/** The options of `FailoverServers`. */
export interface FailoverServersOptions {
  /** The servers that the user has given, as `host:port`. They are never removed. */
  readonly servers: readonly string[];
  readonly random: Random;
}

/**
 * The servers of a group, in the order in which a client asks them:
 * 1. The leader, if one is known.
 * 2. The addresses that the user gave or that the servers advertise, starting with the least recently asked.
 * 3. Former addresses, which were advertised once but are missing from the latest list.
 *
 * Because the servers advertise their current addresses, a client can follow a group even if all of them change.
 */
export class FailoverServers {
  /** The latest reports of progress, each with its server, the start of its attempt, and its own time. */
  readonly advances = new Advances();
  /** The recent long waits at each server, from which it picks a server that may be faster. */
  readonly slow = new SlowServers();
  readonly #given: readonly string[];
  /** The latest list of addresses that a server has advertised. */
  #advertised: readonly string[] = [];
  /** All known addresses, the least recently asked first. */
  #order: readonly string[];
  #leader: string | undefined;
  /** When the oldest abandoned attempt at `#leader` started, or undefined if there was none since its last success. */
  #silentSince: Millis | undefined;

  constructor(options: FailoverServersOptions) {
    const call = 'new FailoverServers';
    checkValue(call, 'options', options, is.recordOf(is.anything));
    const { servers, random } = options;
    checkValue(call, 'servers', servers instanceof Set ? [...servers] : (servers ?? []), is.listOf(is.string));
    this.#given = [...new Set(servers)];
    if (this.#given.length > 0) checkValue(call, 'random', random, is.objectWith('nextU32'));
    // Start at a random server, so that clients that start together spread their load.
    const first = this.#given.length === 0 ? 0 : below(random, this.#given.length);
    this.#order = [...this.#given.slice(first), ...this.#given.slice(0, first)];
  }

  /** The server to ask first: usually the last one that executed a request or was named as the leader. */
  get leader(): string | undefined {
    return this.#leader;
  }

  /** All servers, in the current order. */
  get all(): readonly string[] {
    // Former addresses come last. They may be dead, and the client would have to wait for each of them in turn.
    const others = this.#order.filter((server) => server !== this.#leader);
    const current = others.filter((server) => this.#isCurrent(server));
    const former = others.filter((server) => !this.#isCurrent(server));
    return [...(this.#leader === undefined ? [] : [this.#leader]), ...current, ...former];
  }

  /** Returns the next server to ask, and marks it as the most recently asked. Returns undefined if all are excluded. */
  next(isExcluded: (server: string) => boolean = () => false): string | undefined {
    const leader = this.#leader;
    const next = leader !== undefined && !isExcluded(leader) ? leader : this.all.find((server) => !isExcluded(server));
    if (next !== undefined) this.#toEnd(next);
    return next;
  }

  /** Stores the list of addresses that a server has advertised. Invalid addresses and empty lists are ignored. */
  learn(servers: readonly string[]): void {
    const advertised = [...new Set(servers)]
      .filter((server) => tryParseAddress(server) !== undefined)
      .slice(0, learntMax);
    if (advertised.length === 0) return;
    this.#advertised = advertised;
    const fresh = advertised.filter((server) => !this.#order.includes(server));
    // Servers that are no longer in the list are kept until they fail, because the list may be outdated.
    this.#order = [...fresh, ...this.#order];
    const former = this.#order.filter((server) => !this.#isCurrent(server));
    const surplus = former.slice(0, Math.max(0, former.length - learntMax));
    if (surplus.length > 0) this.#order = this.#order.filter((server) => !surplus.includes(server));
  }

  /** Stores the leader that a server has named. Pass undefined if that server knows no leader. */
  lead(server: string | undefined): void {
    if (server !== this.#leader) this.#silentSince = undefined;
    this.#leader = server !== undefined && tryParseAddress(server) !== undefined ? server : undefined;
  }

  /** Records that the server has executed a request, so that the next request goes to it first. */
  worked(server: string): void {
    this.#leader = server;
    this.#silentSince = undefined;
  }

  /**
   * Records that the request sent at `askedAt` got no response, and returns the time since which the server has been
   * silent. For the leader, this spans consecutive requests. For any other server, it is just `askedAt`.
   */
  silentSince(server: string, askedAt: Millis): Millis {
    if (server !== this.#leader) return askedAt;
    this.#silentSince ??= askedAt;
    return this.#silentSince;
  }

  /** Records that the server could not be reached or did not respond. If it is a former address, it is forgotten. */
  failed(server: string): void {
    if (this.#leader === server) this.#leader = undefined;
    if (!this.#isCurrent(server)) this.#order = this.#order.filter((other) => other !== server);
  }

  /** Whether the user gave the address or it is in the latest advertised list. Otherwise, it is a former address. */
  #isCurrent(server: string): boolean {
    return this.#given.includes(server) || this.#advertised.includes(server);
  }

  #toEnd(server: string): void {
    if (this.#order.at(-1) !== server && this.#order.includes(server)) {
      this.#order = [...this.#order.filter((other) => other !== server), server];
    }
  }
}
