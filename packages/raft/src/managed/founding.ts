import {
  Deadlines,
  decideFounding,
  drive,
  fraction,
  invariant,
  type Cancel,
  type Clock,
  type Driver,
  type FoundingCandidate,
  type Machine,
  type Millis,
  type Random,
  type Wake,
} from '@grp/core';
import { withResolvers } from '@grp/core/compat';

/** How the search for a group ended. */
export type FoundingResult =
  /** This node is one of the first voters of a new group. */
  | { readonly type: 'founded'; readonly round: FoundingRound }
  /** A group exists, which can add this node. */
  | { readonly type: 'found-group'; readonly through: string };

/** The functions that a node needs to create a group with others. */
export interface FoundingPorts {
  readonly clock: Clock;
  /** Resolves with undefined if there is no valid response. Never rejects. */
  readonly ask: (to: FoundingPeer, request: FoundingQuestion) => Promise<FoundingAnswer | undefined>;
  /** Resolves when the data is synced. */
  readonly save: (memory: FoundingMemory | undefined) => Promise<void>;
  /** The nodes that are running now. */
  readonly peers: () => readonly FoundingPeer[];
}

const peersMs: Millis = 100;

/** Looks for a group, and creates it with other nodes if there is none. Runs a `FoundingMachine`. */
export class Founding {
  readonly result: Promise<FoundingResult>;
  readonly #ports: FoundingPorts;
  readonly #machine: FoundingMachine;
  readonly #driver: Driver<FoundingInput>;
  readonly #responses = new Map<number, (response: FoundingAnswer) => void>();
  /** The peer and the kind of each request without a response. */
  readonly #asking = new Set<string>();
  #saves: Promise<void> = Promise.resolve();
  #cancel: Cancel = () => {};
  #ticket = 0;

  constructor(ports: FoundingPorts, options: FoundingOptions) {
    const { promise, resolve, reject } = withResolvers<FoundingResult>();
    this.result = promise;
    this.#ports = ports;
    this.#machine = new FoundingMachine(options);
    this.#driver = drive<FoundingInput, FoundingEffect>({
      machine: this.#machine,
      clock: ports.clock,
      perform: (effect) => {
        if (effect.type === 'ask') void this.#ask(effect.to, effect.question);
        else if (effect.type === 'answer') {
          this.#responses.get(effect.ticket)?.(effect.answer);
          this.#responses.delete(effect.ticket);
        } else if (effect.type === 'save') {
          const { memory, number } = effect;
          this.#saves = this.#saves
            .then(() => ports.save(memory))
            .then(() => void this.#driver.push({ type: 'saved', number }))
            .catch(reject);
        } else resolve(effect);
      },
      onFatal: reject,
    });
  }

  /** A text that says what this node waits for. */
  get waitsFor(): string {
    return this.#machine.waitsFor;
  }

  start(): void {
    const { clock, peers } = this.#ports;
    const pollPeers = (): void => {
      this.#driver.push({ type: 'peers', peers: peers() });
      this.#cancel = clock.wakeAt(clock.now() + peersMs, pollPeers);
    };
    const end = (): void => this.#cancel();
    this.#driver.push({ type: 'start' });
    pollPeers();
    this.result.then(end, end);
  }

  /** Responds to another node, also after the search has ended. */
  answer(question: FoundingQuestion): Promise<FoundingAnswer> {
    return new Promise((resolve) => {
      const ticket = ++this.#ticket;
      this.#responses.set(ticket, resolve);
      this.#driver.push({ type: 'asked', ticket, question });
    });
  }

  stop(): void {
    this.#cancel();
    this.#driver.stop();
  }

  /**
   * A request is not repeated before it has ended. Each repetition would open another connection, and on a host with
   * little CPU time, their handshakes would keep all of them from ending in time.
   */
  async #ask(to: FoundingPeer, question: FoundingQuestion): Promise<void> {
    const key = `${question.kind} ${to.address}`;
    if (this.#asking.has(key)) return;
    this.#asking.add(key);
    const answer = await this.#ports.ask(to, question);
    this.#asking.delete(key);
    this.#driver.push({ type: 'answered', from: to.name, question, answer });
  }
}

/** The response of a server that belongs to a group, to nodes that look for one. */
export function answerAsMember(request: FoundingQuestion, memory: FoundingMemory | undefined): FoundingAnswer {
  if (request.kind === 'look') return { kind: 'member' };
  const id = request.kind === 'pledge' ? request.round.id : request.round;
  const isSame = memory?.round.id === id && memory.state === 'founded';
  if (request.kind === 'pledge') return { kind: isSame ? 'granted' : 'member' };
  return { kind: isSame ? 'founded' : 'void' };
}

/** A node that can take part: its name and the address of its raft port. */
export interface FoundingPeer {
  readonly name: string;
  readonly address: string;
}

/** One attempt to create the group: its founder and the first voters. */
export interface FoundingRound {
  /** A random number of the founder, never used again. */
  readonly id: string;
  readonly founder: string;
  readonly members: readonly FoundingPeer[];
}

/** The data that must survive a crash: the round in which this node takes part, and whether the group exists. */
export interface FoundingMemory {
  readonly round: FoundingRound;
  readonly state: 'pledged' | 'founded';
}

/** The requests between nodes. */
export type FoundingQuestion =
  | { readonly kind: 'look'; readonly from: string }
  /** Will you be a first voter in this round, and in no other? */
  | { readonly kind: 'pledge'; readonly from: string; readonly round: FoundingRound }
  /** All members have pledged: the group exists. */
  | { readonly kind: 'begin'; readonly from: string; readonly round: string }
  | { readonly kind: 'outcome'; readonly from: string; readonly round: string };

/** The response of a server to a request of a founding. */
export type FoundingAnswer =
  /** The node also looks for the group. */
  | { readonly kind: 'candidate' }
  /** The node belongs to an existing group. */
  | { readonly kind: 'member' }
  | { readonly kind: 'granted' }
  | { readonly kind: 'denied' }
  | { readonly kind: 'founded' }
  /** The round is not decided. For `look`: the node still reads its directory, which may have the group. */
  | { readonly kind: 'pending' }
  /** This node takes no part in that round. From its founder: the round has failed. */
  | { readonly kind: 'void' };

/** An input: a response, a request, or a finished write. */
export type FoundingInput =
  | { readonly type: 'start' }
  /** The other nodes that are running now. */
  | { readonly type: 'peers'; readonly peers: readonly FoundingPeer[] }
  | { readonly type: 'asked'; readonly ticket: number; readonly question: FoundingQuestion }
  /** Undefined: no response. */
  | {
      readonly type: 'answered';
      readonly from: string;
      readonly question: FoundingQuestion;
      readonly answer: FoundingAnswer | undefined;
    }
  | { readonly type: 'saved'; readonly number: number };

/** An effect that the caller executes. */
export type FoundingEffect =
  | { readonly type: 'ask'; readonly to: FoundingPeer; readonly question: FoundingQuestion }
  | { readonly type: 'answer'; readonly ticket: number; readonly answer: FoundingAnswer }
  /** Stores the data and responds with `saved` when it is synced. Undefined: delete the stored data. */
  | { readonly type: 'save'; readonly number: number; readonly memory: FoundingMemory | undefined }
  | FoundingResult;

/** The rules that safety depends on. Tests replace one of them to show that the checks notice it. */
export interface FoundingRules {
  /** The group exists only when all its first voters have pledged. */
  readonly isComplete: (granted: number, members: number) => boolean;
  /** A node responds only when its promise is on disk. */
  readonly pledgesWaitForDisk: boolean;
  /** A node that has pledged takes part in no other round. */
  readonly isFaithful: boolean;
}

/** The rules that a group is founded by. */
export const foundingRules: FoundingRules = {
  isComplete: (granted, members) => granted === members,
  pledgesWaitForDisk: true,
  isFaithful: true,
};

/** The options of a `FoundingMachine`. */
export interface FoundingOptions {
  readonly self: FoundingPeer;
  readonly expect: number;
  readonly random: Random;
  readonly memory?: FoundingMemory | undefined;
  readonly rules?: Partial<FoundingRules>;
}

const checkIntervalMs = 200;
/** A node that has not responded for this time does not count. */
const forgetMs = 1_500;
/** How long a running node that has never responded delays the founding. It may belong to the group. */
const silentPeerMs = 10_000;
const roundTimeoutMs = 3_000;
const pauseMsMax = 1_000;

interface Seen extends FoundingCandidate {
  readonly address: string;
  readonly heardAt: Millis;
}

/**
 * Creates a raft group without a list of its first voters. The candidate with the lowest name (`decideFounding`)
 * proposes the running nodes. Each of them stores on disk that it takes part in this round and in no other. When all
 * have done so, the group exists. So two rounds with a common node can never both succeed. If `expect` is more than
 * half of the nodes, any two rounds have a common node.
 */
export class FoundingMachine implements Machine<FoundingInput, FoundingEffect> {
  readonly #options: FoundingOptions;
  readonly #rules: FoundingRules;
  readonly #deadlines = new Deadlines<'look' | 'round'>();
  readonly #seen = new Map<string, Seen>();
  /** The peers that have not responded yet, with the time of the first request or of their last `pending`. Null: it has responded. */
  readonly #silentSince = new Map<string, Millis | null>();
  readonly #granted = new Set<string>();
  readonly #saving = new Map<number, () => void>();
  #peers: readonly FoundingPeer[] = [];
  #memory: FoundingMemory | undefined;
  #effects: FoundingEffect[] = [];
  #number = 0;
  #now: Millis = 0;
  #searchingSince: Millis = 0;
  #pausedUntil: Millis = 0;
  #isOver = false;
  /** What this node waits for, in words. */
  waitsFor = 'it looks for other nodes';

  constructor(options: FoundingOptions) {
    this.#options = options;
    this.#rules = { ...foundingRules, ...options.rules };
    this.#memory = options.memory;
  }

  step(inputs: readonly (FoundingInput | Wake)[], now: Millis): readonly FoundingEffect[] {
    this.#now = now;
    for (const input of inputs) this.#take(input);
    for (let name = this.#deadlines.takeDue(now); name !== undefined; name = this.#deadlines.takeDue(now)) {
      if (name === 'look') this.#check();
      else this.#giveUp();
    }
    return this.#effects.splice(0);
  }

  nextDeadline(): Millis | undefined {
    return this.#deadlines.earliest();
  }

  get #leadsRound(): boolean {
    return this.#memory?.state === 'pledged' && this.#memory.round.founder === this.#options.self.name;
  }

  #take(input: FoundingInput | Wake): void {
    switch (input.type) {
      case 'wake':
        break;
      case 'start':
        this.#searchingSince = this.#now;
        if (this.#memory?.state === 'founded') this.#finish({ type: 'founded', round: this.#memory.round });
        if (this.#leadsRound) {
          // After a crash, the founder asks all nodes again.
          this.#granted.add(this.#options.self.name);
          this.#deadlines.set('round', this.#now + roundTimeoutMs);
        }
        if (!this.#isOver) this.#deadlines.set('look', this.#now);
        break;
      case 'peers':
        this.#peers = input.peers.filter(({ name }) => name !== this.#options.self.name);
        break;
      case 'asked':
        this.#respond(input.ticket, input.question);
        break;
      case 'answered':
        if (input.answer !== undefined) this.#hear(input.from, input.question, input.answer);
        break;
      case 'saved': {
        const then = this.#saving.get(input.number);
        this.#saving.delete(input.number);
        then?.();
      }
    }
  }

  /** Sends the requests of the current state: who is running, who takes part, or how the round ended. */
  #check(): void {
    const { name: from } = this.#options.self;
    const memory = this.#memory;
    this.#deadlines.set('look', this.#now + checkIntervalMs);
    if (memory === undefined) {
      for (const peer of this.#peers) {
        if (!this.#silentSince.has(peer.name)) this.#silentSince.set(peer.name, this.#now);
        this.#ask(peer, { kind: 'look', from });
      }
      return this.#decide();
    }
    const { round } = memory;
    const others = round.members.filter(({ name }) => name !== from);
    if (this.#leadsRound) {
      if (this.#saving.size > 0) return; // the round must be on disk before it is sent
      for (const peer of others) if (!this.#granted.has(peer.name)) this.#ask(peer, { kind: 'pledge', from, round });
    } else {
      this.waitsFor = `${round.founder} is creating the group`;
      for (const peer of others) this.#ask(peer, { kind: 'outcome', from, round: round.id });
    }
  }

  #ask(to: FoundingPeer, question: FoundingQuestion): void {
    this.#effects.push({ type: 'ask', to, question });
  }

  #decide(): void {
    if (this.#now < this.#pausedUntil) return;
    const { self, expect } = this.#options;
    for (const [name, { heardAt }] of this.#seen) if (this.#now - heardAt > forgetMs) this.#seen.delete(name);
    const candidates = [...this.#seen.values()];
    const unanswered = this.#peers.filter(({ name }) => !this.#seen.has(name)).length;
    const situation = { self: self.name, candidates, expect, unanswered };
    const decision = decideFounding({ ...situation, searchingSince: this.#searchingSince, now: this.#now });
    const silent = this.#peers.find(
      ({ name }) => this.#now - (this.#silentSince.get(name) ?? -Infinity) < silentPeerMs,
    );
    if (decision.action === 'wait') this.waitsFor = decision.reason;
    else if (decision.action === 'follow') this.waitsFor = `${decision.name} creates the group`;
    else if (silent !== undefined) this.waitsFor = `${silent.name} has not said yet whether it has the group`;
    else this.#propose(candidates);
  }

  #propose(candidates: readonly Seen[]): void {
    const { self, random } = this.#options;
    const id = Array.from({ length: 2 }, () => random.nextU32().toString(16).padStart(8, '0')).join('');
    const members = [self, ...candidates.map(({ name, address }) => ({ name, address }))];
    const round = { id, founder: self.name, members: members.toSorted((a, b) => (a.name < b.name ? -1 : 1)) };
    this.#granted.clear();
    this.waitsFor = 'it creates the group';
    this.#deadlines.set('round', this.#now + roundTimeoutMs);
    this.#remember({ round, state: 'pledged' }, () => this.#grantedBy(round, self.name));
  }

  #grantedBy(round: FoundingRound, name: string): void {
    if (this.#memory?.round.id !== round.id || !this.#leadsRound) return;
    this.#granted.add(name);
    if (this.#rules.isComplete(this.#granted.size, round.members.length)) this.#found(round);
    else if (name === this.#options.self.name) this.#deadlines.set('look', this.#now);
  }

  #found(round: FoundingRound): void {
    const { name: from } = this.#options.self;
    this.#deadlines.delete('round');
    this.#remember({ round, state: 'founded' }, () => {
      this.#finish({ type: 'founded', round });
      if (round.founder !== from) return;
      // This is sent once. A first voter that does not receive it asks by itself.
      for (const peer of round.members) {
        if (peer.name !== from) this.#ask(peer, { kind: 'begin', from, round: round.id });
      }
    });
  }

  /**
   * A node takes part in another round or does not respond. The nodes that take part in this one learn that it has
   * failed.
   */
  #giveUp(): void {
    if (!this.#leadsRound) return;
    this.#deadlines.delete('round');
    this.#pausedUntil = this.#now + pauseMsMax * fraction(this.#options.random);
    this.#remember(undefined, () => {});
  }

  #hearLook(from: string, response: FoundingAnswer): void {
    this.#silentSince.set(from, response.kind === 'pending' ? this.#now : null);
    if (this.#memory !== undefined) return;
    if (response.kind === 'member') return this.#finish({ type: 'found-group', through: from });
    const peer = this.#peers.find(({ name }) => name === from);
    const since = this.#seen.get(from)?.since ?? this.#now;
    if (peer !== undefined && response.kind === 'candidate') {
      this.#seen.set(from, { name: from, address: peer.address, since, heardAt: this.#now });
    }
  }

  #hear(from: string, request: FoundingQuestion, response: FoundingAnswer): void {
    if (request.kind === 'look') return this.#hearLook(from, response);
    const memory = this.#memory;
    const id = request.kind === 'pledge' ? request.round.id : request.round;
    if (memory === undefined || memory.round.id !== id || memory.state === 'founded') return;
    if (request.kind === 'pledge') {
      if (response.kind === 'granted') this.#grantedBy(memory.round, from);
      else if (response.kind === 'denied' || response.kind === 'member') this.#giveUp();
    } else if (request.kind === 'outcome') {
      if (response.kind === 'founded') this.#found(memory.round);
      // Only the founder decides, and it has not stored that the group exists.
      else if (response.kind === 'void' && from === memory.round.founder) this.#remember(undefined, () => {});
    }
  }

  #respond(ticket: number, request: FoundingQuestion): void {
    const memory = this.#memory;
    const say = (kind: FoundingAnswer['kind']): void =>
      void this.#effects.push({ type: 'answer', ticket, answer: { kind } });
    if (request.kind === 'pledge') return this.#pledge(request.round, say);
    if (request.kind === 'look') return say(!this.#isOver ? 'candidate' : memory === undefined ? 'void' : 'member');
    if (memory?.round.id !== request.round) return say('void');
    // The result counts only when it is on disk.
    if (request.kind === 'outcome') return say(memory.state === 'founded' && this.#isOver ? 'founded' : 'pending');
    if (memory.state === 'pledged') this.#found(memory.round);
    return say('founded');
  }

  #pledge(round: FoundingRound, say: (kind: FoundingAnswer['kind']) => void): void {
    const { self, expect } = this.#options;
    const memory = this.#memory;
    if (this.#isOver && memory?.round.id !== round.id) return say('member');
    const isWelcome = round.members.length >= expect && round.members.some(({ name }) => name === self.name);
    if (!isWelcome) return say('denied');
    if (memory !== undefined && this.#rules.isFaithful) {
      if (memory.round.id === round.id) return say(this.#saving.size > 0 ? 'pending' : 'granted');
      // Of two founders, the one with the lower name continues and asks again.
      if (!this.#leadsRound || memory.state === 'founded' || self.name < round.founder) return say('denied');
      this.#giveUp();
      return say('pending');
    }
    if (this.#saving.size > 0 && this.#rules.isFaithful) return say('pending');
    this.waitsFor = `${round.founder} is creating the group`;
    if (!this.#rules.pledgesWaitForDisk) say('granted');
    this.#remember({ round, state: 'pledged' }, () => {
      if (this.#rules.pledgesWaitForDisk) say(this.#memory?.round.id === round.id ? 'granted' : 'denied');
    });
  }

  #finish(result: FoundingResult): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#deadlines.delete('look');
    this.#effects.push(result);
  }

  #remember(memory: FoundingMemory | undefined, then: () => void): void {
    invariant(!this.#isOver || memory?.state === 'founded', 'what was founded is not taken back');
    this.#memory = memory;
    const number = ++this.#number;
    this.#saving.set(number, then);
    this.#effects.push({ type: 'save', number, memory });
  }
}
