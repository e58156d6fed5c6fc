import type { Operation } from '@grp/sim';
// Judges what clients saw of real nodes. Times are in ms, of one clock for all processes of the machine.

/** The place of a message: in the response to `grp gms mcast`, and in each line of `grp gms tail`. */
export interface Place {
  readonly payload: string;
  readonly sequence: number;
  readonly view: number;
}

/** A moment in which a client held the lock. */
export interface Hold {
  readonly at: number;
  readonly client: string;
  readonly token: number;
}

/** What a process of clients tells on its stdout, one step a line. */
export type ClientReport =
  | {
      readonly type: 'begin';
      readonly id: string;
      readonly f: 'read' | 'write';
      readonly key: string;
      readonly value: string | null;
      readonly at: number;
    }
  | {
      readonly type: 'end';
      readonly id: string;
      readonly outcome: 'ok' | 'fail' | 'info';
      readonly out: string | null;
      readonly at: number;
    }
  /** The number of nodes that are ready. */
  | { readonly type: 'ready'; readonly count: number }
  | ({ readonly type: 'held' } & Hold)
  /** Changes that a watch has reported, as texts. */
  | { readonly type: 'watched'; readonly client: string; readonly changes: readonly string[] }
  /** Messages of the group, and of a room of the chat. */
  | ({ readonly type: 'acknowledged'; readonly of: 'group' | 'chat'; readonly at: number } & Place)
  | ({ readonly type: 'delivered'; readonly of: 'group' | 'chat'; readonly node: string } & Place);

export interface GroupHistory {
  readonly acknowledged: Place[];
  readonly delivered: (Place & { readonly node: string })[];
}

/** All that clients have reported. */
export class History {
  readonly operations = new Map<string, Operation>();
  readonly holds: Hold[] = [];
  readonly watches = new Map<string, string[]>();
  readonly messages = { group: emptyHistory(), chat: emptyHistory() };
  /** The number of nodes that were ready in the last report. */
  readyCount = 0;
  readonly #acknowledgedAt = new Map<string, number[]>();
  readonly #problems: string[] = [];

  hear(reported: ClientReport): void {
    if (reported.type === 'begin') {
      const { id, f, key, value, at } = reported;
      this.operations.set(id, { process: id, f, key, value, call: at, return: null, out: null, type: 'info' });
    } else if (reported.type === 'end') {
      const { id, outcome, out, at } = reported;
      const begun = this.operations.get(id) as Operation;
      this.operations.set(id, { ...begun, type: outcome, out, return: outcome === 'ok' ? at : null });
      if (outcome === 'ok' && begun.f === 'write') this.#note(begun.key.replace(/\d+$/, ''), at);
    } else if (reported.type === 'ready') this.readyCount = reported.count;
    else if (reported.type === 'held') this.holds.push(reported);
    else if (reported.type === 'watched') {
      this.watches.set(reported.client, [...(this.watches.get(reported.client) ?? []), ...reported.changes]);
    } else if (reported.type === 'delivered') this.messages[reported.of].delivered.push(reported);
    else {
      this.messages[reported.of].acknowledged.push(reported);
      this.#note(reported.of, reported.at);
    }
  }

  #note(kind: string, at: number): void {
    this.#acknowledgedAt.set(kind, [...(this.#acknowledgedAt.get(kind) ?? []), at]);
  }

  /** By kind, the longest time between two acknowledged writes. The ends count as writes. */
  pauses(from: number, to: number): Readonly<Record<string, number>> {
    const longest = [...this.#acknowledgedAt].map(([kind, all]) => {
      const times = [from, ...all.filter((at) => at > from && at < to).toSorted((a, b) => a - b), to];
      return [kind, Math.round(Math.max(...times.map((at, index) => at - (times[index - 1] ?? from))))] as const;
    });
    return Object.fromEntries(longest);
  }

  /** All members of the group have ended, and their state with them: the next group counts from 1 again. */
  groupEnded(): void {
    this.#problems.push(...groupProblems(this.messages.group));
    this.messages.group = emptyHistory();
  }

  problems(): readonly string[] {
    return [
      ...this.#problems,
      ...registerProblems([...this.operations.values()]),
      ...lockProblems(this.holds),
      ...watchProblems(this.watches),
      ...groupProblems(this.messages.group),
      ...groupProblems(this.messages.chat),
    ];
  }

  /** How much of each kind was seen. Without any, nothing was judged. */
  figures(): Readonly<Record<string, number>> {
    return {
      operations: this.operations.size,
      answered: [...this.operations.values()].filter(({ type }) => type === 'ok').length,
      locks: new Set(this.holds.map(({ token }) => token)).size,
      watched: [...this.watches.values()].flat().length,
      multicasts: this.messages.group.acknowledged.length,
      deliveries: this.messages.group.delivered.length,
      chatMessages: this.messages.chat.acknowledged.length,
    };
  }
}

function emptyHistory(): GroupHistory {
  return { acknowledged: [], delivered: [] };
}

interface Zone {
  readonly value: unknown;
  readonly from: number;
  readonly to: number;
}

/**
 * Linearizability of registers whose writes all differ (Gibbons, Korach 1997). The zone of a value lies between the
 * first end and the last beginning of the operations that wrote or read it. If an operation ended before another one
 * began, no other value can be current in between.
 */
export function registerProblems(operations: readonly Operation[]): readonly string[] {
  return [...Map.groupBy(operations, ({ key }) => key)].flatMap(([key, all]) =>
    problemsOfOne(all).map((problem) => `${key}: ${problem}`),
  );
}

function problemsOfOne(operations: readonly Operation[]): readonly string[] {
  const problems: string[] = [];
  // Before the first write, there is nothing.
  const writes = new Map<unknown, { readonly call: number; firstEnd: number; lastCall: number; isSeen: boolean }>();
  writes.set(null, { call: -Infinity, firstEnd: -Infinity, lastCall: -Infinity, isSeen: true });
  for (const { f, type, value, call, return: end } of operations) {
    if (f !== 'write' || type === 'fail') continue;
    const isSeen = type === 'ok';
    writes.set(value, { call, firstEnd: isSeen ? (end ?? Infinity) : Infinity, lastCall: call, isSeen });
  }
  for (const { process, f, type, out, call, return: end } of operations) {
    if (f !== 'read' || type !== 'ok') continue;
    const write = writes.get(out);
    if (write === undefined || (end ?? Infinity) < write.call) {
      problems.push(`${process} read ${JSON.stringify(out)} at ${call} ms, before anybody wrote it`);
      continue;
    }
    write.isSeen = true;
    write.firstEnd = Math.min(write.firstEnd, end ?? Infinity);
    write.lastCall = Math.max(write.lastCall, call);
  }
  const zones = [...writes].filter(([, { isSeen }]) => isSeen);
  const isForward = ([, { firstEnd, lastCall }]: (typeof zones)[number]): boolean => firstEnd < lastCall;
  const forward = zones
    .filter(isForward)
    .map(([value, { firstEnd, lastCall }]): Zone => ({ value, from: firstEnd, to: lastCall }))
    .toSorted((a, b) => a.from - b.from);
  let last: Zone | undefined;
  for (const zone of forward) {
    if (last !== undefined && zone.from < last.to) problems.push(outdated(last, zone));
    if (last === undefined || zone.to > last.to) last = zone;
  }
  for (const one of zones) {
    if (isForward(one)) continue;
    const [value, { lastCall: from, firstEnd: to }] = one;
    const around = forward.find((zone) => zone.from < from && to < zone.to);
    if (around !== undefined) problems.push(outdated(around, { value, from, to }));
  }
  return problems;
}

function outdated({ value, from, to }: Zone, other: Zone): string {
  const [old, newer] = [JSON.stringify(value), JSON.stringify(other.value)];
  return `${old} was there at ${from} ms and at ${to} ms, but ${newer} was current in between (${other.from} to ${other.to} ms)`;
}

/** A lock never has two holders, and each new holder has a greater token. */
export function lockProblems(holds: readonly Hold[]): readonly string[] {
  const problems: string[] = [];
  let newest: Hold | undefined;
  for (const hold of holds.toSorted((a, b) => a.at - b.at)) {
    const isOther = newest !== undefined && hold.client !== newest.client;
    if (newest !== undefined && (hold.token < newest.token || (hold.token === newest.token && isOther))) {
      problems.push(
        `${hold.client} held the lock with token ${hold.token} at ${hold.at} ms, after ${newest.client} with token ${newest.token}`,
      );
    } else newest = hold;
  }
  return problems;
}

/** By client, the changes that its watch has reported: each one once, in the same order for all. */
type Watches = ReadonlyMap<string, readonly string[]>;

export function watchProblems(watches: Watches): readonly string[] {
  const longest = [...watches.values()].reduce(
    (most, reported) => (reported.length > most.length ? reported : most),
    [],
  );
  return [...watches].flatMap(([client, reported]) => {
    const at = reported.findIndex((change, index) => change !== longest[index]);
    return at === -1 ? [] : [`${client} was told "${reported[at]}" as change ${at}, another client "${longest[at]}"`];
  });
}

/**
 * All members deliver the same messages in the same order, each once, and no acknowledged message is lost. A node that joins
 * receives earlier messages inside the state and never delivers them, so a message may be in the group although only one node
 * delivered it. It is lost if the group uses its sequence number again. A node that is then left out of the next view sends its
 * lost messages again, so what it had delivered on its own does not count as the first time.
 */
export function groupProblems({ acknowledged, delivered }: GroupHistory): readonly string[] {
  const problems: string[] = [];
  /** Place → the first message that was delivered there. */
  const known = new Map<string, (typeof delivered)[number]>();
  const places = new Map<string, string>();
  /** View → the lowest sequence number that was delivered in it. */
  const views = new Map<number, number>();
  for (const { sequence, view } of delivered) views.set(view, Math.min(views.get(view) ?? sequence, sequence));
  const present = new Set(delivered.map(({ node, view }) => `${node}/${view}`));
  const isUsedAgain = (view: number, sequence: number): boolean =>
    [...views].some(([later, first]) => later > view && first <= sequence);
  for (const message of delivered) {
    const { node, payload, sequence, view } = message;
    const place = `${view}/${sequence}`;
    const first = known.get(place) ?? message;
    const earlier = places.get(payload) ?? place;
    known.set(place, first);
    if (present.has(`${node}/${view + 1}`) || !isUsedAgain(view, sequence)) places.set(payload, earlier);
    if (earlier !== place) problems.push(`${payload} was delivered twice, as ${earlier} and as ${place}`);
    if (first.payload !== payload) {
      problems.push(`message ${place} is ${first.payload} at ${first.node}, and ${payload} at ${node}`);
    }
  }
  const lost = acknowledged.filter(
    ({ payload, sequence, view }) =>
      isUsedAgain(view, sequence) || (known.get(`${view}/${sequence}`)?.payload ?? payload) !== payload,
  );
  return [...problems, ...lost.map(({ payload }) => `the acknowledged message ${payload} is lost`)];
}

/** Ordinary requests through a healthy node work within this time. */
export const progressMs = 10_000;

/** The longest time in which no request of a role succeeded through a node. */
export interface Pause {
  readonly role: string;
  readonly url: string;
  readonly ms: number;
  /** The last error in that time. */
  readonly error?: string | undefined;
}

/** A finding of `grp top` that is not "all is well". */
export interface Said {
  readonly text: string;
  readonly commands: readonly string[];
}

/** What a user of the healthy nodes saw while one host was sick. */
export interface Progress {
  readonly pauses: readonly Pause[];
  /** What `top` said while requests had not worked for too long. */
  readonly saidInPause: readonly Said[];
  /** What it said at the end. */
  readonly saidLast: readonly Said[];
}

export function namesHost({ text }: Said, host: string): boolean {
  return new RegExp(`\\b${host}\\b`).test(text);
}

/** Such a command only tells more, so it does not help. */
const readOnlyCommand = /^grp (?:doctor|top|\w+ status)\b| --help$/;

/** A long pause is a problem, unless `top` names the sick host and a command meanwhile. That finding is `advice`. */
export function judgeProgress(
  { pauses, saidInPause }: Pick<Progress, 'pauses' | 'saidInPause'>,
  sickHost: string | undefined,
): { readonly problems: readonly string[]; readonly advice?: Said } {
  const long = pauses.filter(({ ms }) => ms > progressMs);
  if (long.length === 0) return { problems: [] };

  const advice = saidInPause.findLast(
    (said) =>
      sickHost !== undefined && namesHost(said, sickHost) && said.commands.some((one) => !readOnlyCommand.test(one)),
  );
  if (advice !== undefined) return { problems: [], advice };

  const said = saidInPause.at(-1)?.text ?? 'that all is well';
  return {
    problems: long.map(
      ({ role, url, ms, error = 'no response' }) =>
        `${role} did not work through ${url} for ${ms} ms (${error}); top says ${said}`,
    ),
  };
}
