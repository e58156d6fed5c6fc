// Two servers without sockets, in virtual time: a leader, and a follower that forwards its commands.
import { GrpError, type Address, type Random } from '@grp/core';
import { sleep } from '@grp/core/internal';
import { ManualClock } from '@grp/testkit/manual-clock';
import { hash } from 'node:crypto';
import { setImmediate } from 'node:timers/promises';
import { onTestFinished } from 'vitest';
import { ChatClient, ChatMachine, createChatServer, type ChatServer, type LocalChat } from '../src/index.ts';

const timedOut = (): Error => new GrpError({ code: 'RAFT_OUTCOME_UNKNOWN', kind: 'unreachable', message: 'Timeout.' });

function randomOf(seed: number): Random {
  let count = 0;
  const random = { nextU32: () => hash('sha1', `${seed} ${count++}`, 'buffer').readUInt32BE(), fork: () => random };
  return random;
}

export class SimulatedChat {
  readonly clock = new ManualClock();
  readonly machines: readonly ChatMachine[];
  readonly servers: readonly ChatServer[];
  readonly entries: Uint8Array[] = [];
  readonly counts = { barriers: 0, lostResponses: 0, elections: 0 };
  readonly hasher = {
    hash: (password: string) => this.delay(12).then(() => `$${password}`),
    verify: (password: string, stored: string | undefined) =>
      this.delay(this.below(2) === 0 ? 10 : 150).then(() => stored === `$${password}`),
  };
  readonly #random: Random;
  readonly #clients: readonly ChatClient[];
  /** By log index. */
  readonly #responses: Uint8Array[] = [];
  #committed = 0;
  #leader = { id: 0, term: 1, firstIndex: 0 };
  /** Without faults, nothing takes time. */
  #hasFaults = false;

  constructor(seed: number, { invitedOnly = false } = {}) {
    const { clock, hasher } = this;
    // Every third seed remembers as few request ids as the settings allow.
    const limits = { sessionsPerAccountMax: 1_024, ...(seed % 3 === 0 && { requestsMax: 16 }) };
    this.machines = [0, 1].map(() => new ChatMachine(limits));
    const random = (this.#random = randomOf(seed));
    const options = {
      bind: '127.0.0.1:0' as Address,
      clock,
      hasher,
      invitedOnly,
      config: { loginFailuresMax: 10_000 },
    };
    this.servers = this.machines.map((machine, id) => createChatServer({ ...options, machine, log: this.#logOf(id) }));

    const config = { backoffMinMs: 2, backoffMaxMs: 10 };
    this.#clients = this.servers.map(({ local }) => {
      return new ChatClient({ servers: ['a:1'], local: this.#lossy(local), clock, random, config });
    });
    onTestFinished(() => this.#clients.forEach((client) => client.close()));
  }

  /** A client of this server, or of any. */
  client(token?: string, id = this.below(2)): ChatClient {
    return (this.#clients[id] as ChatClient).as(token);
  }

  /** The other server becomes the leader. It may have entries that it has neither checked nor applied. */
  elect(): void {
    this.#leader = { id: 1 - this.#leader.id, term: 1 + ++this.counts.elections, firstIndex: this.entries.length };
  }

  below(count: number): number {
    return this.#random.nextU32() % count;
  }

  /** Now and then, it takes much longer. */
  async delay(usualMaxMs: number): Promise<void> {
    if (this.#hasFaults) await sleep(this.clock, this.below(this.below(10) === 0 ? 60 : usualMaxMs));
  }

  /** Runs requests with delays, lost responses and elections. Afterwards, both replicas are current. */
  async withFaults<Value>(work: () => Promise<Value>): Promise<Value> {
    this.#hasFaults = true;
    const result = work().finally(() => (this.#hasFaults = false));
    while (this.#hasFaults) {
      await setImmediate();
      this.clock.advanceSync(2);
    }

    this.#committed = this.entries.length;
    for (const id of [0, 1]) this.#apply(id, this.#committed);
    return result;
  }

  #happens(oneIn: number): boolean {
    return this.#hasFaults && this.below(oneIn) === 0;
  }

  #lossy(local: LocalChat): LocalChat {
    const unary: LocalChat['unary'] = async (...request) => {
      const response = await local.unary(...request);
      if (!this.#happens(5)) return response;
      this.counts.lostResponses++;
      throw timedOut();
    };
    return { ...local, unary };
  }

  #logOf(id: number) {
    return {
      serving: true,
      leader: () => undefined,
      leadingTerm: () => (this.#leader.id === id ? this.#leader.term : undefined),
      propose: (command: Uint8Array) => this.#propose(id, command),
      readBarrier: async () => {
        this.counts.barriers++;
        const index = Math.max(this.#committed, this.#leader.firstIndex);
        await this.delay(4);
        this.#apply(id, index);
      },
    };
  }

  async #propose(id: number, command: Uint8Array): Promise<Uint8Array> {
    if (this.#leader.id !== id) {
      for (;;) {
        await this.delay(4);
        const admission = this.servers[this.#leader.id]?.admit?.(command);
        if (admission === undefined) break;
        const refusal = await admission;
        if (refusal !== undefined) throw refusal;
      }
    }

    const index = this.entries.push(command);
    if (this.#happens(10)) this.elect();
    await this.delay(8);
    this.#apply(id, index);
    return this.#responses[index] as Uint8Array;
  }

  #apply(id: number, upTo: number): void {
    const machine = this.machines[id] as ChatMachine;
    this.#committed = Math.max(this.#committed, upTo);
    for (let index = machine.view.appliedIndex + 1; index <= upTo; index++) {
      this.#responses[index] = machine.apply(this.entries[index - 1] as Uint8Array, index);
    }
  }
}
