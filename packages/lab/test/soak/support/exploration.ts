// All that three servers can get into, in one order or another, and what must hold in each of these states.
import type { Message, Rules } from '@grp/raft/protocol';
import { messageKey, Server, servers, Space, type Action, type Local } from './explored-server.ts';

/** How far an exploration goes. */
export interface Bounds {
  readonly states: number;
  readonly terms: number;
  readonly entries: number;
  /** Of each server. */
  readonly crashes: number;
}

/** Classical mistakes. */
export const mutants: Readonly<Record<string, Partial<Rules>>> = {
  votes: { votesWaitForDisk: false },
  appends: { appendsWaitForDisk: false },
  logs: { isUpToDate: () => true },
  elections: { isElected: ({ voters }, granted) => voters.some(granted) },
  truncation: {
    firstConflict: ([first], termAt) => (termAt(first?.index ?? 0) === undefined ? undefined : first?.index),
  },
};

/** A state of the cluster: three servers, messages on their way, and what must not be forgotten of how it came here. */
interface Global {
  readonly at: readonly number[];
  readonly flying: readonly number[];
  /** Who has led each term. */
  readonly leaders: readonly number[];
  /** Every entry that was ever committed by anybody: its term, and the term of the leader who did. */
  readonly committed: readonly Committed[];
  readonly before: { readonly state: Global; readonly move: Move } | undefined;
}

/** An entry that somebody has committed. */
interface Committed {
  readonly term: number;
  readonly by: number;
}

/** What may happen next. */
interface Move {
  readonly index: number;
  readonly key: string;
  readonly action: Action;
  /** The message that arrives; −1: none. */
  readonly used: number;
}

/** Remembers 53 bits of each state that was seen; of ten million states, one or none is taken for another. */
class Seen {
  #table = new Float64Array(1 << 16);
  size = 0;

  /** False: it was there. */
  add({ at, flying, leaders, committed }: Global): boolean {
    let high = 0x9e37_79b9;
    let low = 0x85eb_ca6b;
    const done = committed.flatMap(({ term, by }) => [term, by]);
    for (const value of [...at, -1, ...flying, -2, ...leaders.map((leader) => leader ?? -4), -3, ...done]) {
      high = Math.imul(high ^ value, 0x01_00_01_93) ^ (low >>> 13);
      low = Math.imul(low ^ (value + 0x9e37), 0xc2b2_ae35) ^ (high >>> 15);
    }
    const hash = ((high >>> 0) & 0x1f_ffff) * 0x1_0000_0000 + (low >>> 0) + 1;
    if (this.size * 2 > this.#table.length) this.#grow();
    return this.#insert(hash);
  }

  #insert(hash: number): boolean {
    const table = this.#table;
    let slot = hash % table.length;
    while (table[slot] !== 0) {
      if (table[slot] === hash) return false;
      slot = (slot + 1) % table.length;
    }
    table[slot] = hash;
    this.size++;
    return true;
  }

  #grow(): void {
    const old = this.#table;
    this.#table = new Float64Array(old.length * 2);
    this.size = 0;
    for (const hash of old) if (hash !== 0) this.#insert(hash);
  }
}

/** What is wrong with a state of the cluster, in which server `index` has just done something. */
function judge(space: Space, { at, leaders, committed }: Global, index: number): string | undefined {
  const locals = at.map((number) => space.locals[number] as Local);
  const { role, term, id, log, commit } = locals[index] as Local;
  if (committed.slice(0, commit).some((entry, place) => log[place] !== entry.term)) {
    return `state machine safety: ${id} committed what is not what another did`;
  }
  if (role === 'leader' && leaders[term] !== index) {
    return `election safety: ${id} leads in term ${term}, as another did`;
  }
  if (role === 'leader' && committed.some((entry, place) => entry.by <= term && log[place] !== entry.term)) {
    return `leader completeness: ${id} leads in term ${term} without all that was committed before`;
  }
  for (const [place, entry] of committed.entries()) {
    const holders = locals.filter((one) => one.log[place] === entry.term && one.disk[place] === entry.term);
    if (holders.length * 2 < servers.length) {
      return `committed entries stay with a majority: entry ${place + 1} of term ${entry.term} is on ${holders.length} disk`;
    }
  }
  return undefined;
}

function* moves(space: Space, { at, flying }: Global, bounds: Bounds, untouched: readonly number[]): Generator<Move> {
  // At first all servers are alike, and then the two that nothing has happened to: what one of them does stands for all.
  const isIdle = (index: number): boolean => at[index] === untouched[index];
  const isTwin = (index: number): boolean => index > 0 && isIdle(index) && isIdle(index - 1);
  for (const [index, number] of at.entries()) {
    if (isTwin(index)) continue;
    const { role, term, log, openCount, crashes } = space.locals[number] as Local;
    const move = (action: Action & string): Move => ({ index, key: action, action, used: -1 });
    if (role !== 'leader' && term < bounds.terms) yield move('elect');
    if (role === 'leader' && log.length < bounds.entries) yield move('propose');
    if (openCount > 0) yield move('sync');
    if (crashes < bounds.crashes) yield move('crash');
  }
  for (const number of flying) {
    const { from, to, message } = space.messages[number] as Space['messages'][number];
    if (!isTwin(to)) yield { index: to, key: `m${number}`, action: { from, message }, used: number };
  }
}

/** The message is gone when it has arrived; what never arrives is lost. Undefined: nothing else has happened. */
function follow(
  space: Space,
  state: Global,
  move: Move,
  { to, sends }: { readonly to: number; readonly sends: readonly number[] },
): Global | undefined {
  const { index, used } = move;
  const isNews = to !== state.at[index] || sends.some((number) => !state.flying.includes(number));
  // One that never arrives could do the same: whatever follows from here follows from where it is still on its way.
  if (!isNews) return undefined;
  const flying = [...new Set([...state.flying.filter((number) => number !== used), ...sends])].toSorted(
    (a, b) => a - b,
  );
  const { role, term, commit, log } = space.locals[to] as Local;
  const isNew = role === 'leader' && state.leaders[term] === undefined;
  const leaders = isNew ? Object.assign([...state.leaders], { [term]: index }) : state.leaders;
  const { length } = state.committed;
  const fresh = log.slice(length, commit).map((entry) => ({ term: entry, by: term }));
  const committed = fresh.length === 0 ? state.committed : [...state.committed, ...fresh];
  return { at: state.at.with(index, to), flying, leaders, committed, before: { state, move } };
}

/** What an exploration has found. */
export interface Found {
  readonly problem: string | undefined;
  /** What led to the problem, in order. */
  readonly story: readonly string[];
  /** The same, done once more by three fresh servers from the beginning, leads to the same. */
  readonly isReal: boolean;
  readonly statesSeen: number;
  readonly serverStates: number;
  readonly messages: number;
  /** There is nothing else within the bounds. */
  readonly isComplete: boolean;
}

/**
 * Goes through the states of three servers under these rules, those with the shortest stories first, until something is
 * wrong with one.
 * @param recordsStory remembers how it came to each state, which takes memory
 */
export function explore(bounds: Bounds, rules: Partial<Rules>, recordsStory: boolean): Found {
  const space = new Space(rules);
  const seen = new Seen();
  const untouched = servers.map((id) => space.beginning(id));
  let wrong: { readonly problem: string; readonly last: Global } | undefined;
  let layer: Global[] = [{ at: untouched, flying: [], leaders: [], committed: [], before: undefined }];
  seen.add(layer[0] as Global);
  while (layer.length > 0 && wrong === undefined && seen.size < bounds.states) {
    const next: Global[] = [];
    for (const state of layer) {
      if (wrong !== undefined || seen.size >= bounds.states) break;
      for (const move of moves(space, state, bounds, untouched)) {
        const result = space.step(state.at[move.index] as number, move.key, move.action);
        if (typeof result === 'string') {
          wrong ??= { problem: result, last: { ...state, before: { state, move } } };
          continue;
        }
        const after = follow(space, state, move, result);
        if (after === undefined || !seen.add(after)) continue;
        next.push(recordsStory ? after : { ...after, before: undefined });
        const problem = judge(space, after, move.index);
        if (problem !== undefined) wrong ??= { problem, last: after };
      }
    }
    layer = next;
  }
  return {
    problem: wrong?.problem,
    ...reported(space, wrong?.last, rules),
    statesSeen: seen.size,
    serverStates: space.locals.length,
    messages: space.messages.length,
    isComplete: wrong === undefined && seen.size < bounds.states,
  };
}

/** The moves that led to a state, in words, and whether fresh servers can make them. */
function reported(space: Space, last: Global | undefined, rules: Partial<Rules>): Pick<Found, 'story' | 'isReal'> {
  const path: Move[] = [];
  for (let at = last?.before; at !== undefined; at = at.state.before) path.unshift(at.move);
  const story = path.map(({ index, action }) => {
    const id = servers[index] as string;
    return typeof action === 'string' ? `${action} ${id}` : `${action.from}→${id} ${inWords(action.message)}`;
  });
  const locals = (last?.at ?? []).map((number) => space.locals[number] as Local);
  return { story, isReal: path.length > 0 && isPossible(path, locals, rules) };
}

/** Whether three fresh servers can do all this, one thing after the other, and are then in the states that were judged. */
function isPossible(path: readonly Move[], last: readonly Local[], rules: Partial<Rules>): boolean {
  const fresh = servers.map((id) => new Server(id, rules));
  const flying = new Set<string>();
  for (const [place, { index, action }] of path.entries()) {
    const server = fresh[index] as Server;
    if (typeof action !== 'string' && !flying.delete(messageKey(action.from, server.id, action.message))) return false;
    try {
      server.act(action);
    } catch {
      return place === path.length - 1; // an invariant of the core, which is what was found
    }
    for (const { to, message } of server.sent) flying.add(messageKey(server.id, to, message));
  }
  return fresh.every((server, index) => server.digest() === last[index]?.digest);
}

function inWords(message: Message): string {
  const { type, term } = message;
  if (type === 'append-request') {
    const { previous, entries, commit } = message;
    const terms = entries.map((entry) => entry.term).join();
    return `${type} of term ${term}: after ${previous.index} [${terms}], commit ${commit}`;
  }
  if (type === 'append-response') {
    return `${type} of term ${term}: ${message.mismatch === undefined ? message.match : 'mismatch'}`;
  }
  if (type === 'vote-response') return `${type} of term ${term}: ${message.isGranted ? 'yes' : 'no'}`;
  return `${type} of term ${term}`;
}
