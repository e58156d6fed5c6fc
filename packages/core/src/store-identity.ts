// Decides which servers belong to a client's "store", the Raft group that holds its data. The clients of kv, dfs, raft
// and chat share these rules, through `ClientStore` (client-store.ts).
//
// A client has "given" addresses, which the program passed to it, and "learnt" addresses, which servers advertised.
// Either kind can lead to the wrong store, which would acknowledge the client's writes. For example, a trial node may
// run at the address of a retired server. Or a node behind an SSH tunnel advertises 127.0.0.1:7953, but on the client's
// machine an unrelated node listens on that port.
//
// So the client takes the first store id that a given address reports, and from then on requires it at every address.
// It changes stores only if no address serves its own any more (see `nextStore`).
//
// See docs/adr/0037-a-client-knows-its-store.md.

/**
 * What a server reports as its store. A store id has the form `GROUP_ID+LINEAGE`, where the lineage distinguishes a
 * restored, recovered or forked group from its origin. The name is one of:
 * - The id itself. Such a name is "final".
 * - `?` followed by the id. Such a name is "provisional": the id can still change, or the server must not serve.
 * - The empty string, if the server has no group yet.
 */
export type StoreName = string;

const provisionalMark = '?';
/** Names are restricted to safe characters, because they are put into headers and logs. */
const namePattern = /^\??[\w+.-]{1,128}$/;

/** Returns the name that a server with this store id reports. */
export function storeName(id: string | undefined, isFinal: boolean): StoreName {
  if (id === undefined) return '';
  return isFinal ? id : `${provisionalMark}${id}`;
}

/** Whether the text is a well-formed, non-empty store name. */
export function isStoreName(text: string): boolean {
  return namePattern.test(text);
}

/** Whether the name is final, so that a client can require other servers to have it too. */
export function isFinalName(name: StoreName): boolean {
  return name !== '' && !name.startsWith(provisionalMark);
}

/**
 * Whether a server that reports `name` may receive a client's requests.
 * @param name undefined if the server cannot name its store yet, as while it starts
 * @param expected the client's store id, or undefined if it has none yet
 */
export function isExpectedStore(name: StoreName | undefined, expected: string | undefined): boolean {
  return name === undefined || expected === undefined || name === expected || name === `${provisionalMark}${expected}`;
}

/**
 * Returns the suffix for the id of a group that is recovered from `formerStore`, by which clients recognize the
 * successor. For example, recovering the store `a+1` gives `b.a-1+2`, and recovering that gives `c.b-2+3`. Restored and
 * forked groups have no such suffix.
 */
export function successorMark(formerStore: string): string {
  return `.${formerStore.replace(/(?:\.[^+]*)?\+/, '-')}`;
}

function isSuccessor(id: string, formerStore: string): boolean {
  return id.includes(`${successorMark(formerStore)}+`);
}

/**
 * An id that no server has. While a node is fenced (it must not serve, for example because it is a clone or its group
 * was replaced), its own clients expect this id, so that their requests have no effect anywhere.
 */
export const noStore = 'fenced';

/**
 * The store of a node's own server, which also determines the store of the clients inside that node.
 *
 * These clients learn all their addresses, so they have no given address that could define the store. They require the
 * id of the node's server everywhere instead. This protects them if, for example, a staging server takes over the
 * address of a lost production server.
 */
export interface OwnStore {
  /**
   * Returns the server's store name, or '' if it has no log. Unlike the name that is sent to clients, it stays final
   * while the server must not serve.
   */
  readonly name: () => StoreName;
  /** Returns the id that the node's own clients require of every server, or undefined if it is not final yet. */
  readonly expected: () => string | undefined;
}

/** The result of asking one address for its store name, during a probe by `ClientStore`. */
interface Found {
  readonly server: string;
  readonly name: StoreName;
}

const isServing = ({ name }: Found): boolean => isStoreName(name) && isFinalName(name);

/** Whether the store was restored, recovered or forked. The id of any other store has nothing after the `+`. */
const hasLineage = ({ name }: Found): boolean => /\+./.test(name);

/** The state of a `StoreIdentity` as plain data, which can be passed to another thread. */
export interface KnownStore {
  /**
   * The addresses that the program gave. A nested list holds alternatives of which only one needs to work, such as the
   * default ports of a host that was given without a port.
   */
  readonly given: readonly (string | readonly string[])[];
  readonly id?: string | undefined;
}

/** Tracks the store id of one client, based on the names that servers report. */
export class StoreIdentity {
  /** The given addresses, including all alternatives. */
  readonly given: readonly string[];
  readonly #entries: KnownStore['given'];
  #id: string | undefined;
  /** The provisional name that a given address has reported, while the client is waiting for it to become final. */
  #provisional: StoreName | undefined;
  #generation = 0;

  constructor({ given, id }: KnownStore) {
    this.given = [...new Set(given.flat())];
    this.#entries = given;
    this.#id = id;
  }

  get known(): KnownStore {
    return { given: this.#entries, id: this.id };
  }

  /** The id that every server must have. While no final id is known, it is undefined and any server is accepted. */
  get id(): string | undefined {
    return this.#id;
  }

  /**
   * How many times the store has been replaced, for example by a restore. Sessions and revisions from an earlier
   * generation are invalid.
   */
  get generation(): number {
    return this.#generation;
  }

  /**
   * Records the name that a server has reported, which matters only while the client has no id. Only a given address
   * can introduce an id, but any server can confirm that the provisional id has become final. A server that names no
   * store changes nothing, because it may be starting.
   */
  record(server: string, name: StoreName | undefined, isGiven: boolean = this.given.includes(server)): void {
    if (this.#id !== undefined || typeof name !== 'string' || !isStoreName(name)) return;
    if (!isGiven && storeName(name, false) !== this.#provisional) return;
    // The servers of a new group may still disagree about its id, so a provisional id cannot be required of them.
    if (isFinalName(name)) this.#id = name;
    else this.#provisional = name;
  }

  /** Takes the store that `nextStore` has chosen. */
  protected adopt(id: string): void {
    if (this.#id !== undefined) this.#generation++;
    this.#id = id;
  }

  /**
   * Given the results of a probe of all addresses, returns the store to switch to, or undefined to stay.
   *
   * A client without an id takes the final form of its provisional id, or else a store that a given address serves.
   *
   * Any other client stays with its store while any address serves it. If none does, the store may only be restarting,
   * so the client takes nothing but a store that looks like its replacement:
   * 1. A store that was recovered from the client's, at any address.
   * 2. A store with a lineage at a given address. The id of a restored store does not say which store it came from.
   * 3. A store to which all given addresses lead, such as a developer's server whose directory was emptied.
   */
  nextStore(found: readonly Found[]): Found | undefined {
    const id = this.#id;
    const serving = found.filter(isServing);
    const atGiven = serving.filter(({ server }) => this.given.includes(server));
    if (id === undefined) return serving.find(({ name }) => storeName(name, false) === this.#provisional) ?? atGiven[0];
    if (serving.some(({ name }) => name === id)) return undefined;

    const isAtAllGiven = ({ name }: Found): boolean => {
      const servers = found.filter((one) => isExpectedStore(one.name, name)).map(({ server }) => server);
      return this.#entries.every((entry) => [entry].flat().some((server) => servers.includes(server)));
    };
    return serving.find(({ name }) => isSuccessor(name, id)) ?? atGiven.find(hasLineage) ?? atGiven.find(isAtAllGiven);
  }

  /** Returns a given address that serves a different store from the client's, if the probe has found one. */
  otherGiven(found: readonly Found[]): Found | undefined {
    return found.find((one) => this.given.includes(one.server) && isServing(one) && one.name !== this.#id);
  }
}

/** Returns the explanation for a request that was refused because the server belongs to a different store. */
export function otherStoreProblem(server: string): string {
  return `${server} does not belong to the store that this client uses`;
}
