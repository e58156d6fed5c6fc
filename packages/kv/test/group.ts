// A replicated log as its port promises it, and no better: responses get lost after a command was taken, copies lag behind, leaders
// change, hosts are cut off, paused and restarted. Raft itself is proven elsewhere.
import { GrpError, type Millis, type Random } from '@grp/core';
import { below, chance } from '@grp/core/internal';
import { createWorld, type Host, type World } from '@grp/sim';
import type { ReplicatedLog } from '../src/backend.ts';
import { Kv, type KvConfig } from '../src/index.ts';
import { KvMachine } from '../src/kv-machine.ts';
import { KvService } from '../src/service.ts';

/** One process: a server of the store and an application on it. */
export interface Process {
  readonly kv: Kv;
  readonly service: KvService;
  readonly machine: KvMachine;
  readonly host: Host;
  applied: number;
}

/** What a planted mistake does to the log. */
export interface Mistakes {
  /** Reads do not wait for what was committed before. */
  readonly readsDoNotWait?: boolean;
  /** Servers do not recognize a request that is sent again. */
  readonly forgetsRequests?: boolean;
}

export interface GroupOptions {
  readonly seed: number;
  readonly config?: Partial<KvConfig>;
  readonly mistakes?: Mistakes;
  readonly onStart?: (process: Process, name: string) => void;
}

const names = ['a', 'b', 'c'];
const faultMs: Millis = 300;

export class Group {
  readonly world: World<Process>;
  readonly #log: Uint8Array[] = [];
  readonly #cut = new Set<string>();
  readonly #random: Random;
  readonly #options: GroupOptions;
  #leader = 'a';
  /** How likely a proposal or its response gets lost. */
  loss = 0;

  constructor(options: GroupOptions) {
    this.#options = options;
    this.world = createWorld<Process>({ seed: options.seed, start: (host) => this.#start(host) });
    this.#random = this.world.random.fork('log');
    for (const name of names) this.world.addNode(name);
  }

  get names(): readonly string[] {
    return names;
  }

  get log(): readonly Uint8Array[] {
    return this.#log;
  }

  /** The host can neither write, nor hear what others write. */
  cut(name: string): void {
    this.#cut.add(name);
    if (this.#leader === name) this.world.at(this.world.now + faultMs, () => this.elect());
  }

  heal(): void {
    this.#cut.clear();
  }

  /** Another host that can lead does so. */
  elect(): void {
    const able = names.filter((name) => !this.#cut.has(name) && this.world.state(name) === 'running');
    this.#leader = able[below(this.#random, Math.max(1, able.length))] ?? this.#leader;
  }

  get leader(): string {
    return this.#leader;
  }

  #start(host: Host): Process {
    const { config = {}, onStart } = this.#options;
    const machine = new KvMachine(config);
    const waiting: { readonly index: number; readonly done: (result: Uint8Array) => void }[] = [];
    const log = this.#port(host, waiting);
    const service = new KvService({ machine, log, clock: host.clock, random: host.random });
    const process: Process = { kv: new Kv(service, { clock: host.clock }), service, machine, host, applied: 0 };
    this.#restore(process);
    this.#follow(process, waiting);
    onStart?.(process, host.name);
    return process;
  }

  /** Half of the new servers get a snapshot of another one. */
  #restore(process: Process): void {
    const other = names.find(
      (name) => name !== process.host.name && this.world.names.includes(name) && this.#isUp(name),
    );
    if (other === undefined || chance(this.#random, 0.5)) return;
    const { machine, applied } = this.world.node(other);
    const pieces = [...machine.snapshot()];
    for (const [at, piece] of pieces.entries()) {
      process.machine.restore(piece, { isFirst: at === 0, isLast: at === pieces.length - 1 });
    }
    process.applied = applied;
  }

  #isUp(name: string): boolean {
    return this.world.state(name) === 'running';
  }

  #follow(process: Process, waiting: { readonly index: number; readonly done: (result: Uint8Array) => void }[]): void {
    const { host, machine } = process;
    const step = (): void => {
      while (!this.#cut.has(host.name) && process.applied < this.#log.length) {
        const result = machine.apply(this.#log[process.applied] as Uint8Array);
        process.applied++;
        for (const one of waiting.filter(({ index }) => index === process.applied)) one.done(result);
      }
      for (let at = waiting.length - 1; at >= 0; at--) {
        if ((waiting[at]?.index ?? 0) <= process.applied) waiting.splice(at, 1)[0]?.done(new Uint8Array());
      }
      host.clock.wakeAt(host.clock.now() + 1 + below(this.#random, 12), step);
    };
    step();
  }

  #port(host: Host, waiting: { readonly index: number; readonly done: (result: Uint8Array) => void }[]): ReplicatedLog {
    const { mistakes = {} } = this.#options;
    const isLeading = (): boolean => this.#leader === host.name;
    const later = (ms: Millis, act: () => void): void => void host.clock.wakeAt(host.clock.now() + ms, act);
    const fail = (reject: (cause: unknown) => void): void => later(faultMs, () => reject(unreachable()));
    const waitFor = (index: number, resolve: (result: Uint8Array) => void): void =>
      void waiting.push({ index, done: resolve });
    return {
      propose: (command) =>
        new Promise((resolve, reject) => {
          later(1 + below(this.#random, 8), () => {
            if (this.#cut.has(host.name) || chance(this.#random, this.loss)) return fail(reject);
            this.#log.push(mistakes.forgetsRequests === true ? withoutId(command) : command);
            if (chance(this.#random, this.loss)) return fail(reject);
            return waitFor(this.#log.length, resolve);
          });
        }),
      readBarrier: () =>
        new Promise((resolve, reject) => {
          if (mistakes.readsDoNotWait === true) return later(1, resolve);
          return later(1 + below(this.#random, 8), () => {
            if (this.#cut.has(host.name)) fail(reject);
            else waitFor(this.#log.length, () => resolve());
          });
        }),
      get leading() {
        return isLeading();
      },
      serving: true,
    };
  }
}

/** The field of the request's id stands in front: 2 bytes and 16 more. */
function withoutId(command: Uint8Array): Uint8Array {
  return command[0] === 10 && command[1] === 16 ? command.subarray(18) : command;
}

function unreachable(): GrpError {
  return new GrpError({ code: 'TEST_UNREACHABLE', kind: 'unreachable', message: 'no answer' });
}
