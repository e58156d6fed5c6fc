// Which servers belong to the store of a client. The clients of kv, dfs, raft and chat share this rule.
//
// Invariant: a request has no effect at a learnt address whose server has another store id than a given address has
// named last. For example, a node behind an SSH tunnel calls itself 127.0.0.1:7953, and a local node has that port.
// The one exception is a group that was recovered from the client's own, once no known address serves that any more.

/**
 * What a server says about its store: the id of its Raft group, with the lineage. It begins with `?` while it can still
 * change, or while the server must not serve. Empty: the server has no group yet.
 */
export type StoreName = string;

const provisionalMark = '?';
/** Names go into headers and logs. */
const namePattern = /^\??[\w+.-]{1,128}$/;

/** The name of a server with this store id. */
export function storeName(id: string | undefined, isFinal: boolean): StoreName {
  if (id === undefined) return '';
  return isFinal ? id : `${provisionalMark}${id}`;
}

/** Whether a text is a valid name of a server with a group. */
export function isStoreName(text: string): boolean {
  return namePattern.test(text);
}

/** Whether a client can demand this name of other servers. */
export function isFinalName(name: StoreName): boolean {
  return name !== '' && !name.startsWith(provisionalMark);
}

/**
 * Whether a server may get the requests of a client.
 * @param name undefined: the server cannot name its store, as those up to 0.4.0
 * @param expected the store id of the client; undefined: it has none
 */
export function isExpectedStore(name: StoreName | undefined, expected: string | undefined): boolean {
  return name === undefined || expected === undefined || name === expected || name === `${provisionalMark}${expected}`;
}

/**
 * How the id of a group ends that was recovered from this store. So the store `a+1` is followed by `b.a-1+2`, and that by
 * `c.b-2+3`. A restored group and a fork have no such ending.
 */
export function successorMark(formerStore: string): string {
  return `.${formerStore.replace(/(?:\.[^+]*)?\+/, '-')}`;
}

function isSuccessor(id: string, formerStore: string): boolean {
  return id.includes(`${successorMark(formerStore)}+`);
}

/** An id that no server has. The clients of a fenced node expect it. */
export const noStore = 'fenced';

/**
 * The store of a node's own server.
 *
 * Invariant: a request of the node's own clients has no effect in another store. They learn all their addresses, so none of
 * these can define the store. For example, a server of staging gets the address of a lost server of production.
 */
export interface OwnStore {
  /** Unlike the name for clients, it stays final while the server must not serve. Empty: the server has no log. */
  readonly name: () => StoreName;
  /** The id that the node's own clients demand of every server. Undefined: it is not final yet. */
  readonly expected: () => string | undefined;
}

/** What a probe has found at an address. */
interface Found {
  readonly server: string;
  readonly name: StoreName;
}

const isServing = ({ name }: Found): boolean => isStoreName(name) && isFinalName(name);

/** The state of a `StoreIdentity`, for another thread. */
export interface KnownStore {
  /** The addresses that the program gave. They define the store, so they are never refused. */
  readonly given: readonly string[];
  readonly id?: string | undefined;
}

/** The store of one client. */
export class StoreIdentity {
  readonly given: readonly string[];
  #id: string | undefined;
  /** The name from a given address that was not final yet. */
  #provisional: StoreName | undefined;
  #generation = 0;

  constructor({ given, id }: KnownStore) {
    this.given = [...new Set(given)];
    this.#id = id;
  }

  /** Undefined: no given address has named one, so the client accepts every server. */
  get id(): string | undefined {
    return this.#id;
  }

  /** How often the store was replaced, as by a restore. Sessions and revisions of an earlier generation are invalid. */
  get generation(): number {
    return this.#generation;
  }

  /** The id that a server must have. Undefined: any. */
  expectedAt(server: string): string | undefined {
    return this.#id === undefined || this.given.includes(server) ? undefined : this.#id;
  }

  /**
   * Records what a server has named. Only a given address changes the id, but any server can confirm that it is final.
   * One that names no group leaves the id as it is, because it may be starting, or have an earlier release.
   */
  record(server: string, name: StoreName | undefined, isGiven: boolean = this.given.includes(server)): void {
    if (typeof name !== 'string' || !isStoreName(name)) return;
    if (!isGiven && storeName(name, false) !== this.#provisional) return;
    if (this.#id !== undefined && isExpectedStore(name, this.#id)) return;

    // A server of the former group has returned after a recovery, and is fenced.
    if (this.#id !== undefined && !isFinalName(name) && isSuccessor(this.#id, name.slice(1))) return;

    if (this.#id !== undefined) this.#generation++;
    // The servers of a new group may still have different ids, so none of them can be demanded.
    [this.#id, this.#provisional] = isFinalName(name) ? [name, undefined] : [undefined, name];
  }

  /**
   * The store that the client takes after a probe; undefined: it keeps its own.
   *
   * Invariant: a probe never moves a client away from a store that still serves. For example, a load balancer leads to an
   * empty store by mistake, while the real one responds at a learnt address.
   */
  nextStore(found: readonly Found[]): Found | undefined {
    const id = this.#id;
    const serving = found.filter(isServing);
    const atGiven = serving.filter(({ server }) => this.given.includes(server));
    const isAtGiven = ({ name }: Found): boolean => atGiven.some((one) => one.name === name);
    if (id === undefined) {
      return serving.find(({ name }) => storeName(name, false) === this.#provisional) ?? serving.find(isAtGiven);
    }
    if (serving.some(({ name }) => name === id)) return undefined;

    const atLearnt = serving.filter((one) => !atGiven.includes(one));
    return atLearnt.find(isAtGiven) ?? atLearnt.find(({ name }) => isSuccessor(name, id));
  }

  /** A given address that leads to another store than the client's. */
  otherGiven(found: readonly Found[]): Found | undefined {
    return found.find((one) => this.given.includes(one.server) && isServing(one) && one.name !== this.#id);
  }
}

/** The problem of an attempt that a server has refused by this rule. */
export function otherStoreProblem(server: string): string {
  return `${server} does not belong to the store at the given addresses`;
}
