import { chance, type Address, type LogFields, type Millis, type Random } from '@grp/core';
import { callNow, checkOptions, checkValue, is, type OptionChecks } from '@grp/core/edge';
import { diskChecks, linkChecks, streamChecks, timeCheck } from './checks.ts';
import { warnOfNothingChecked } from './warnings.ts';
import { defaultDiskSettings, SimDisk, type DiskControl, type DiskSettings } from './disk.ts';
import { Engine } from './engine.ts';
import { simError } from './errors.ts';
import type { Host, Start } from './host.ts';
import { HostClock, SimProcess, processClock, Timer, type CrashKind } from './process.ts';
import type { LinkSettings } from './links.ts';
import {
  Network,
  networkControl,
  openTransport,
  type Endpoint,
  type NetworkControl,
  type NetworkHost,
} from './network.ts';
import { seedCheck } from './random.ts';
import { Runner, type UntilOptions } from './runner.ts';
import { defaultStreamSettings, SimStreams, type StreamSettings } from './streams.ts';
import type { TraceEvent, TraceKind, TraceOptions } from './trace.ts';

/** Options of a simulated world. */
export interface WorldOptions<App> {
  /** All random numbers in the world come from it. */
  readonly seed: number | string;
  /** Starts nodes that are added without their own start function. */
  readonly start?: Start<App>;
  /** Nodes to begin with, in this order. */
  readonly nodes?: readonly string[];
  /** Settings of all links at first; a heal does not change them. */
  readonly network?: Partial<LinkSettings> | undefined;
  /** Settings of all simulated streams. */
  readonly streams?: Partial<StreamSettings>;
  /** Settings of all simulated disks. */
  readonly disk?: Partial<DiskSettings>;
  readonly trace?: TraceOptions | undefined;
  /** Whether `Host.buggify` may return true (default false). */
  readonly buggify?: boolean;
  /**
   * When `run` and `runUntil` let promises settle: after each event that calls a node (default), or only after an event
   * that has resolved a promise of the simulator, such as one of a disk. The second is faster, and enough for nodes
   * that wait only for such promises.
   */
  readonly promises?: 'each-event' | 'settled';
}

/** A change of a node's clock. */
export interface ClockChange {
  /** Moves the wall clock; monotonic time stays. */
  readonly jumpMs?: Millis;
  /** The speed of the clock from now on: local ms per ms of the world, above 0 (default: unchanged). */
  readonly rate?: number;
}

/** How a node starts again. */
export interface RestartOptions {
  /** Default `same`. */
  readonly disk?: 'same' | 'empty';
  /**
   * `new`: the machine has got another IP address. The old one never responds again, so peers learn nothing from it.
   * Cuts and network settings for single nodes end. Default `same`.
   */
  readonly address?: 'same' | 'new';
}

/** A simulated distributed system in one thread and in virtual time. Everything that happens depends on the seed. */
export interface World<App> {
  readonly seed: number | string;
  /** Virtual ms since the start. */
  readonly now: Millis;
  /** Random numbers for the test. Using them does not change anything in the world. */
  readonly random: Random;
  readonly network: NetworkControl;

  /** Adds a machine and starts a node on it. @throws GrpError SIM_NODE_EXISTS */
  addNode(name: string, start?: Start<App>): void;
  /** In the order of adding, whatever their state. */
  readonly names: readonly string[];
  /** The running app. @throws GrpError SIM_NODE_UNKNOWN, SIM_NODE_NOT_RUNNING */
  node(name: string): App;
  /** The ports of a running node. @throws GrpError SIM_NODE_UNKNOWN, SIM_NODE_NOT_RUNNING */
  host(name: string): Host;
  address(name: string, port: number): Address;
  state(name: string): 'running' | 'paused' | 'crashed';
  /**
   * Whether the condition is true for all nodes that have not crashed or exited. If there is none, it is false in the
   * condition of `runUntil` and `runUntilSync`, which test liveness. Elsewhere it is then true, with a warning.
   */
  everyNode(holds: (app: App, name: string) => boolean): boolean;

  /** Kills a process, or cuts the power of its host, so that the disk loses data that was not synced. */
  crash(name: string, kind?: CrashKind): void;
  /** Starts a node again. If it is still running, it crashes first. */
  restart(name: string, options?: RestartOptions): void;
  /** Pauses a process, as SIGSTOP does. Its kernel continues. */
  pause(name: string): void;
  resume(name: string): void;
  setClock(name: string, change: ClockChange): void;
  /** From now on, each callback keeps the node busy for this time; 0: no longer. */
  setCpuMs(name: string, ms: Millis): void;
  disk(name: string): DiskControl;
  /**
   * Ends all faults: repairs the network, the disks, the clocks and the CPUs, and resumes or restarts all nodes.
   */
  calm(): void;
  /** Calls the listener when `calm` is called, before it ends any fault. */
  onCalm(listener: () => void): void;

  /** Calls a function at a time of the world. If it throws, the run ends. */
  at(ms: Millis, action: () => void): void;
  /** Lets time pass at once, for nodes that use no promises. @throws GrpError SIM_NODE_FAILED, SIM_NEEDS_ASYNC */
  runFor(ms: Millis): void;
  /** Lets time pass, and promises settle after each event. @throws GrpError SIM_NODE_FAILED */
  run(ms: Millis): Promise<void>;
  /**
   * Runs until the condition is true. Resolves with the virtual ms that this took.
   * @throws GrpError SIM_NODE_FAILED, SIM_TIMEOUT
   */
  runUntil(condition: () => boolean, options?: UntilOptions): Promise<Millis>;
  runUntilSync(condition: () => boolean, options?: UntilOptions): Millis;

  /** Writes a line into the trace. */
  note(text: string, fields?: LogFields): void;
  /** The SHA-256 of all events so far, in hex. */
  traceHash(): string;
  trace(): { readonly events: readonly TraceEvent[]; readonly omittedCount: number };
  /** How often each kind of event has happened. */
  counts(): Readonly<Record<TraceKind, number>>;
}

/**
 * Creates a simulated world.
 * @example
 * const world = createWorld({ seed: 1, nodes: ['a', 'b', 'c'], start: (host) => startMyNode(host) });
 * world.network.partition(['a', 'b'], ['c']);
 * await world.run(30_000);
 */
export function createWorld<App = unknown>(options: WorldOptions<App>): World<App> {
  return new SimWorld<App>(checkOptions('createWorld', options, worldChecks));
}

const worldChecks: OptionChecks<WorldOptions<unknown>> = {
  seed: seedCheck,
  start: is.function,
  nodes: is.listOf(is.string),
  network: is.options(linkChecks),
  streams: is.options(streamChecks),
  disk: is.options(diskChecks),
  trace: is.options({ recordMax: is.whole({ max: Infinity }) }),
  buggify: is.flag,
  promises: is.oneOf('each-event', 'settled'),
};
const restartChecks: OptionChecks<RestartOptions> = {
  disk: is.oneOf('same', 'empty'),
  address: is.oneOf('same', 'new'),
};
const clockChecks: OptionChecks<ClockChange> = { jumpMs: is.number(), rate: is.number({ min: 0 }) };
const untilChecks: OptionChecks<UntilOptions> = { withinMs: timeCheck, everyMs: timeCheck, what: is.string };
const portCheck = is.whole({ max: 65_535 });
const crashCheck = is.oneOf('process', 'host');

/** A machine, and the process on it. */
interface Machine<App> {
  readonly name: string;
  host: NetworkHost;
  readonly clock: HostClock;
  readonly disk: SimDisk;
  readonly start: Start<App>;
  cpuMs: Millis;
  incarnation: number;
  /** The present or last process. */
  proc: SimProcess | undefined;
  /** The host's functions for this process. */
  port: Host | undefined;
  /** The value that `start` returned; undefined while the process starts, and after it has crashed. */
  app: App | undefined;
}

function isRunning({ proc }: Machine<unknown>): boolean {
  return proc?.alive === true;
}

class SimWorld<App> implements World<App> {
  readonly seed: number | string;
  readonly network: NetworkControl;
  readonly random: Random;
  readonly #options: WorldOptions<App>;
  readonly #engine: Engine;
  readonly #network: Network;
  readonly #runner: Runner;
  readonly #machines = new Map<string, Machine<App>>();
  readonly #calmListeners: (() => void)[] = [];
  #isInCondition = false;

  constructor(options: WorldOptions<App>) {
    this.#options = options;
    this.seed = options.seed;
    this.#engine = new Engine(options.seed, options.trace);
    this.#network = new Network(this.#engine, options.network ?? {});
    this.network = networkControl(this.#engine, this.#network);
    this.#runner = new Runner(this.#engine, options.promises ?? 'each-event');
    this.random = this.#engine.random.fork('test');
    // All hosts come first, so that the first node can already send to the last one.
    const machines = (options.nodes ?? []).map((name) => this.#add(name, options.start));
    for (const machine of machines) this.#start(machine);
  }

  get now(): Millis {
    return this.#engine.now;
  }

  get names(): readonly string[] {
    return [...this.#machines.keys()];
  }

  addNode(name: string, start: Start<App> | undefined = this.#options.start): void {
    checkValue('world.addNode', 'name', name, is.string);
    if (start !== undefined) checkValue('world.addNode', 'start', start, is.function);
    this.#start(this.#add(name, start));
  }

  #add(name: string, start: Start<App> = () => undefined as App): Machine<App> {
    if (this.#machines.has(name)) throw simError('SIM_NODE_EXISTS', { context: { name } });
    const engine = this.#engine;
    const host = this.#network.addHost(name);
    const settings = { ...defaultDiskSettings, ...this.#options.disk };
    const disk = new SimDisk({ engine, owner: host, random: engine.random.fork(`disk:${name}`), settings });
    const none = { cpuMs: 0, incarnation: 0, proc: undefined, port: undefined, app: undefined };
    const machine: Machine<App> = { name, host, clock: new HostClock(), disk, start, ...none };
    this.#machines.set(name, machine);
    return machine;
  }

  node(name: string): App {
    const machine = this.#machine(name);
    if (isRunning(machine) && machine.app !== undefined) return machine.app;
    const state = isRunning(machine) ? 'still starting' : 'crashed';
    throw simError('SIM_NODE_NOT_RUNNING', { context: { name, state } });
  }

  host(name: string): Host {
    const machine = this.#machine(name);
    if (isRunning(machine) && machine.port !== undefined) return machine.port;
    throw simError('SIM_NODE_NOT_RUNNING', { context: { name, state: 'crashed' } });
  }

  address(name: string, port: number): Address {
    checkValue('world.address', 'port', port, portCheck);
    return this.#machine(name).host.endpoint(port).address;
  }

  state(name: string): 'running' | 'paused' | 'crashed' {
    const { proc } = this.#machine(name);
    if (proc?.alive !== true) return 'crashed';
    return proc.paused ? 'paused' : 'running';
  }

  everyNode(holds: (app: App, name: string) => boolean): boolean {
    checkValue('world.everyNode', 'the condition', holds, is.function);
    const running = [...this.#machines.values()].filter(isRunning);
    if (running.length === 0) {
      if (this.#isInCondition) return false;
      warnOfNothingChecked('world.everyNode', 'no node is running');
    }
    for (const { app, name } of running) {
      if (app === undefined || !callNow('The condition of world.everyNode', () => holds(app, name))) return false;
    }
    return true;
  }

  crash(name: string, kind: CrashKind = 'process'): void {
    checkValue('world.crash', 'kind', kind, crashCheck);
    const machine = this.#machine(name);
    const { host, proc, disk } = machine;
    const losesPower = kind === 'host' && host.up;
    if (isRunning(machine) || losesPower) this.#trace(kind === 'host' ? 'host-crash' : 'crash', machine);
    if (kind === 'host') host.up = false;
    proc?.end(kind);
    machine.app = undefined;
    // Last, so that unfinished operations of the process have no effect.
    if (losesPower) disk.losePower();
  }

  restart(name: string, options?: RestartOptions): void {
    const { disk = 'same', address = 'same' } = checkOptions('world.restart', options, restartChecks);
    const machine = this.#machine(name);
    this.crash(name);
    if (disk === 'empty') {
      machine.disk.wipe();
      this.#trace('wipe', machine);
    }
    if (address === 'new') {
      // Everything that is sent to the old address is lost.
      const { group } = machine.host;
      machine.host.up = false;
      machine.host = this.#network.addHost(name);
      machine.host.group = group;
    }
    this.#start(machine);
  }

  pause(name: string): void {
    if (this.state(name) !== 'running') return;
    const machine = this.#machine(name);
    machine.proc?.pause();
    this.#trace('pause', machine);
  }

  resume(name: string): void {
    if (this.state(name) !== 'paused') return;
    const machine = this.#machine(name);
    machine.proc?.resume();
    this.#trace('resume', machine);
  }

  setClock(name: string, change: ClockChange): void {
    const { jumpMs = 0, rate } = checkOptions('world.setClock', change, clockChecks);
    const machine = this.#machine(name);
    if (jumpMs !== 0) {
      machine.clock.jump(jumpMs);
      this.#trace('clock-jump', machine, Math.trunc(jumpMs));
    }
    if (rate === undefined || rate === machine.clock.rate) return;
    this.#setRate(machine, rate);
    this.#trace('clock-drift', machine, Math.trunc(rate * 1_000_000));
  }

  #setRate({ clock, proc }: Machine<App>, rate: number): void {
    clock.setRate(this.now, rate);
    const timers = [...this.#engine.queue.tasks()].filter((task) => task instanceof Timer);
    for (const timer of timers) if (timer.pending && timer.proc === proc) timer.schedule();
  }

  setCpuMs(name: string, ms: Millis): void {
    checkValue('world.setCpuMs', 'ms', ms, is.duration);
    const machine = this.#machine(name);
    if (machine.cpuMs === ms) return;
    machine.cpuMs = ms;
    if (machine.proc !== undefined) machine.proc.cpuMs = ms;
    if (ms > 0) this.#trace('cpu-slow', machine, Math.trunc(ms * 1_000));
  }

  disk(name: string): DiskControl {
    return this.#machine(name).disk;
  }

  onCalm(listener: () => void): void {
    checkValue('world.onCalm', 'the listener', listener, is.function);
    this.#calmListeners.push(listener);
  }

  calm(): void {
    for (const listener of this.#calmListeners.splice(0)) listener();
    this.network.heal();
    this.network.reset();
    for (const machine of this.#machines.values()) {
      const { name, disk, clock } = machine;
      disk.setFaults({});
      if (clock.rate !== 1) this.#setRate(machine, 1);
      clock.correct(this.now);
      this.setCpuMs(name, 0);
      this.resume(name);
      if (!isRunning(machine)) this.#start(machine);
    }
    this.#engine.trace.world('calm');
  }

  at(ms: Millis, action: () => void): void {
    checkValue('world.at', 'ms', ms, timeCheck);
    checkValue('world.at', 'the action', action, is.function);
    const engine = this.#engine;
    const run = (): void => {
      engine.called = true;
      engine.running = undefined; // errors of the test are not errors of a node
      action();
    };
    engine.schedule(ms, { run });
  }

  runFor(ms: Millis): void {
    checkValue('world.runFor', 'ms', ms, timeCheck);
    this.#runner.runSync(this.now + ms);
  }

  run(ms: Millis): Promise<void> {
    checkValue('world.run', 'ms', ms, timeCheck);
    return this.#runner.run(this.now + ms);
  }

  runUntil(condition: () => boolean, options?: UntilOptions): Promise<Millis> {
    return this.#runner.until(
      this.#condition('world.runUntil', condition),
      checkOptions('world.runUntil', options, untilChecks),
    );
  }

  runUntilSync(condition: () => boolean, options?: UntilOptions): Millis {
    return this.#runner.untilSync(
      this.#condition('world.runUntilSync', condition),
      checkOptions('world.runUntilSync', options, untilChecks),
    );
  }

  /** Refuses a condition that returns a promise, which would count as true at once. */
  #condition(call: string, condition: () => boolean): () => boolean {
    checkValue(call, 'the condition', condition, is.function);
    const what = `The condition of ${call}`;
    return () => {
      this.#isInCondition = true;
      try {
        return callNow(what, condition);
      } finally {
        this.#isInCondition = false;
      }
    };
  }

  note(text: string, fields?: LogFields): void {
    checkValue('world.note', 'text', text, is.string);
    this.#engine.trace.text('note', this.now, undefined, text, fields);
  }

  traceHash(): string {
    return this.#engine.trace.digest();
  }

  trace(): { readonly events: readonly TraceEvent[]; readonly omittedCount: number } {
    return this.#engine.trace.records();
  }

  counts(): Readonly<Record<TraceKind, number>> {
    return this.#engine.trace.counts();
  }

  #machine(name: string): Machine<App> {
    const machine = this.#machines.get(name);
    if (machine === undefined) throw simError('SIM_NODE_UNKNOWN', { context: { name } });
    return machine;
  }

  #start(machine: Machine<App>): void {
    const engine = this.#engine;
    const proc = new SimProcess(engine, machine.host, machine.clock, ++machine.incarnation);
    proc.cpuMs = machine.cpuMs;
    machine.host.up = true;
    machine.proc = proc;
    machine.app = undefined;
    this.#trace('start', machine, proc.incarnation);
    machine.port = this.#portOf(machine, proc);
    engine.running = machine.name;
    let app: App | Promise<App>;
    try {
      app = machine.start(machine.port);
    } catch (cause) {
      throw this.#runner.failed(cause, machine.name);
    }
    engine.running = undefined;
    if (!isPromise(app)) {
      machine.app = app;
      return;
    }
    engine.settled = true;
    const fail = this.#runner.watchStart(machine.name);
    app.then(
      (ready) => {
        if (proc === machine.proc) machine.app = ready;
      },
      (cause: unknown) => {
        if (proc.alive) fail(cause);
      },
    );
  }

  #trace(kind: TraceKind, machine: Machine<App>, detail = 0): void {
    this.#engine.trace.event(kind, this.now, machine.host, detail);
  }

  #portOf(machine: Machine<App>, proc: SimProcess): Host {
    const engine = this.#engine;
    const network = this.#network;
    const { name, host, disk } = machine;
    const { incarnation } = proc;
    const settings = { ...defaultStreamSettings, ...this.#options.streams };
    const streamRandom = engine.random.fork('streams').fork(name);
    const endpoint = (port: number): Endpoint => host.endpoint(port === 0 ? host.freePort() : port);
    return {
      name,
      ip: host.ip,
      incarnation,
      clock: processClock(proc),
      // Labels of forks are part of what a seed means, so they never change.
      random: engine.random.fork(`node:${name}`).fork(`life:${incarnation}`),
      logger: {
        log(level, event, fields) {
          if (proc.alive) engine.trace.text('log', engine.now, host, event, { level, ...fields });
        },
      },
      disk: disk.port(proc),
      transport: (port, options) => openTransport(network, endpoint(port), proc, options),
      streams: (port) => {
        const own = endpoint(port);
        const random = streamRandom.fork(`${incarnation}:${own.code}`);
        return new SimStreams({ network, endpoint: own, proc, random, chunkRandom: random.fork('chunks'), settings });
      },
      exit: (reason) => {
        if (!proc.alive) return;
        engine.trace.text('exit', engine.now, host, reason);
        proc.end('process');
        machine.app = undefined;
      },
      buggify: this.#options.buggify === true ? this.#buggify(machine, proc) : () => false,
    };
  }

  #buggify({ name, host }: Machine<App>, proc: SimProcess): Host['buggify'] {
    const engine = this.#engine;
    const draws = engine.random.fork('buggify').fork(`${name}:${proc.incarnation}`);
    return (site, probability = 0.05) => {
      // Each seed chooses the same sites for all nodes.
      const isEnabled = chance(engine.random.fork('buggify-names').fork(site), 0.25);
      const happens = isEnabled && proc.alive && chance(draws, probability);
      if (happens) engine.trace.text('buggify', engine.now, host, site);
      return happens;
    };
  }
}

function isPromise<App>(app: App | Promise<App>): app is Promise<App> {
  return app instanceof Promise;
}
