// The "world" is the object through which a test drives a simulation. It adds nodes, injects faults and advances
// virtual time. This file defines that API and connects the parts that implement it:
// - `Engine` holds the virtual time, the event queue, the random numbers and the trace (the record of all events).
// - `Runner` executes the queued events, and lets promises settle between them.
// - `Network` carries datagrams and streams between the nodes.
//
// Each node has a `Machine`, whose disk and clock survive crashes. Every start of the node creates a new `SimProcess`
// on that machine, and calls the test's start function with a `Host`: the clock, disk, network and so on, bound to that
// process. The value that the start function returns is called the node's "app".
//
// A node is in one of three states:
// - running, after `addNode`, `restart` or `resume`.
// - paused, after `pause`. Its timers and incoming messages wait until it is resumed.
// - crashed, after `crash` or its own call of `Host.exit`. The old process never gets another callback.
//
// `calm` ends all faults and returns every node to the running state.
import type { Address, LogFields, Millis, Random } from '@grp/core';
import { chance, callNow, checkOptions, checkValue, is, type OptionChecks } from '@grp/core/internal';
import { diskChecks, linkChecks, streamChecks, timeCheck } from './checks.ts';
import { warnOfNothingChecked } from './warnings.ts';
import { defaultDiskSettings, SimDisk, type DiskControl, type DiskSettings } from './disk.ts';
import { Engine } from './engine.ts';
import { simError } from './errors.ts';
import type { Host, Start } from './host.ts';
import { HostClock, SimProcess, processClock, Timer, type CrashKind } from './process.ts';
import type { LinkSettings } from './links.ts';
import { Endpoint, Network, networkControl, openTransport, type NetworkControl, type NetworkHost } from './network.ts';
import { seedCheck } from './random.ts';
import { Runner, type UntilOptions } from './runner.ts';
import { defaultStreamSettings, SimStreams, type StreamSettings } from './streams.ts';
import type { TraceEvent, TraceKind, TraceOptions } from './trace.ts';

/** Options of a simulated world. */
export interface WorldOptions<App> {
  /** The seed from which all random numbers in the world are derived. */
  readonly seed: number | string;
  /** The start function for `nodes`, and for nodes that `addNode` adds without one. */
  readonly start?: Start<App>;
  /** The names of the initial nodes, which are started in this order. */
  readonly nodes?: readonly string[];
  /** The initial settings of all links. They stay in force after `network.heal` and `calm`. */
  readonly network?: Partial<LinkSettings> | undefined;
  /** Settings of all simulated streams. */
  readonly streams?: Partial<StreamSettings>;
  /** Settings of all simulated disks. */
  readonly disk?: Partial<DiskSettings>;
  /** How many events `World.trace` keeps (default: none). */
  readonly trace?: TraceOptions | undefined;
  /** Whether `Host.buggify` may return true, which asks a node to inject a rare fault itself (default false). */
  readonly buggify?: boolean;
  /**
   * When `run` and `runUntil` stop to let pending promise callbacks run:
   * - `each-event` (default): after each event that calls into a node.
   * - `settled`: only after an event that settles one of the simulator's own promises, such as that of a disk
   *   operation. This is faster, and is enough if the nodes await no other promises.
   */
  readonly promises?: 'each-event' | 'settled';
}

/** A change of a node's clock. */
export interface ClockChange {
  /** Moves the wall clock by this much, forward or backward. The monotonic clock is not affected. */
  readonly jumpMs?: Millis;
  /** The clock's speed from now on, above 0. At 1.01, it runs 1% faster than world time (default: unchanged). */
  readonly rate?: number;
}

/** Options of `World.restart`. */
export interface RestartOptions {
  /** Whether the node keeps its disk (`same`, the default) or starts with an empty disk. */
  readonly disk?: 'same' | 'empty';
  /**
   * With `new`, the machine gets a different IP address, and whatever is sent to the old address is silently lost. Cuts
   * and link settings that name this node no longer apply, but a partition does. The default is `same`.
   */
  readonly address?: 'same' | 'new';
}

/** A simulated distributed system that runs in one thread and in virtual time. The same seed repeats a run exactly. */
export interface World<App> {
  readonly seed: number | string;
  /** The world time: virtual ms since the world was created. */
  readonly now: Millis;
  /** Random numbers for the test itself. Drawing from them does not affect any other random choice in the world. */
  readonly random: Random;
  /** Injects network faults, such as partitions, loss and delay. */
  readonly network: NetworkControl;

  /** Adds a machine and starts a node on it. @throws GrpError SIM_NODE_EXISTS */
  addNode(name: string, start?: Start<App>): void;
  /** The names of all nodes, including crashed nodes, in the order in which they were added. */
  readonly names: readonly string[];
  /**
   * Returns the node's app, which is the value that its start function returned.
   * @throws GrpError SIM_NODE_UNKNOWN, or SIM_NODE_NOT_RUNNING if the node has crashed or is still starting
   */
  node(name: string): App;
  /**
   * Returns the `Host` that was passed to the node's current process.
   * @throws GrpError SIM_NODE_UNKNOWN, SIM_NODE_NOT_RUNNING
   */
  host(name: string): Host;
  /** Returns the address of a port on the node's machine, whether or not the port is open. */
  address(name: string, port: number): Address;
  state(name: string): 'running' | 'paused' | 'crashed';
  /**
   * Returns whether the condition holds for all nodes that have not crashed or exited. The result is false while one of
   * them is still starting.
   *
   * If all nodes are down, the result is false inside the condition of `runUntil` or `runUntilSync`, so that a dead
   * cluster does not pass a liveness test. Elsewhere it is true, and a warning is printed.
   */
  everyNode(holds: (app: App, name: string) => boolean): boolean;

  /**
   * Kills the node's process. With the kind `host`, cuts the machine's power instead: peers are not notified, and the
   * disk may lose data that was not synced.
   */
  crash(name: string, kind?: CrashKind): void;
  /** Starts a node again. If its process is still alive, kills it first. */
  restart(name: string, options?: RestartOptions): void;
  /** Pauses the node's process, as SIGSTOP does. The machine's kernel keeps running. */
  pause(name: string): void;
  resume(name: string): void;
  setClock(name: string, change: ClockChange): void;
  /** Simulates a slow CPU: from now on, each callback keeps the node busy for `ms`. Pass 0 to end this. */
  setCpuMs(name: string, ms: Millis): void;
  /** Returns the controls of the node's disk, for example to inject faults. */
  disk(name: string): DiskControl;
  /**
   * Ends all faults. Heals the network and restores its initial settings, stops injecting disk faults, resets the
   * clocks and CPUs, resumes the paused nodes and restarts the crashed nodes. Data that is already damaged stays so.
   */
  calm(): void;
  /** Calls the listener once, at the next call of `calm`, before any fault is ended. */
  onCalm(listener: () => void): void;

  /** Schedules `action` for the world time `ms`. If it throws, the run ends with that error. */
  at(ms: Millis, action: () => void): void;
  /**
   * Advances virtual time by `ms` synchronously. Use it only for nodes that need no promises.
   * @throws GrpError SIM_NODE_FAILED, SIM_NEEDS_ASYNC
   */
  runFor(ms: Millis): void;
  /**
   * Advances virtual time by `ms`, and lets promises settle between events.
   * @throws GrpError SIM_NODE_FAILED
   */
  run(ms: Millis): Promise<void>;
  /**
   * Runs until the condition is true. Resolves with the virtual ms that this took.
   * @throws GrpError SIM_NODE_FAILED, SIM_TIMEOUT
   */
  runUntil(condition: () => boolean, options?: UntilOptions): Promise<Millis>;
  /** Like `runUntil`, but synchronous. Use it only for nodes that need no promises. */
  runUntilSync(condition: () => boolean, options?: UntilOptions): Millis;

  /** Writes a line into the trace. */
  note(text: string, fields?: LogFields): void;
  /** The SHA-256 of all events so far, in hex. */
  traceHash(): string;
  /** Returns the events that were kept (see the option `trace`), and the number of events that were not. */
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
  buggify: is.boolean,
  promises: is.oneOf('each-event', 'settled'),
};
const restartChecks: OptionChecks<RestartOptions> = {
  disk: is.oneOf('same', 'empty'),
  address: is.oneOf('same', 'new'),
};
const clockChecks: OptionChecks<ClockChange> = { jumpMs: is.number(), rate: is.number({ min: 0 }) };
const untilChecks: OptionChecks<UntilOptions> = { withinMs: is.duration, everyMs: is.duration, what: is.string };
const portCheck = is.whole({ max: 65_535 });
const crashCheck = is.oneOf('process', 'host');

/** A node's machine, which outlives crashes, together with the process that runs on it. */
interface Machine<App> {
  readonly name: string;
  /** The machine's IP address and ports. A restart with a new address replaces it. */
  networkHost: NetworkHost;
  readonly clock: HostClock;
  readonly disk: SimDisk;
  readonly start: Start<App>;
  cpuMs: Millis;
  /** How many times the node has been started. */
  incarnation: number;
  /** The current process or, after a crash, the last one. */
  proc: SimProcess | undefined;
  /** The `Host` object that was given to `proc`. */
  host: Host | undefined;
  /** Holds the value that `start` returned. It is reset to undefined when the process crashes or a new one starts. */
  started: { readonly app: App } | undefined;
}

/** Whether the process is alive. Unlike the state `running`, this includes a paused process. */
function isAlive({ proc }: Machine<unknown>): boolean {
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
  /** Whether the condition of `runUntil` or `runUntilSync` is being evaluated. See `everyNode`. */
  #isInCondition = false;

  constructor(options: WorldOptions<App>) {
    this.#options = options;
    this.seed = options.seed;
    this.#engine = new Engine(options.seed, options.trace);
    this.#network = new Network(this.#engine, options.network ?? {});
    this.network = networkControl(this.#engine, this.#network);
    this.#runner = new Runner(this.#engine, options.promises ?? 'each-event');
    this.random = this.#engine.random.fork('test');
    // Add all machines before starting any node, so that the first node can already send to the last.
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

  /** Adds a machine without starting its node. */
  #add(name: string, start: Start<App> = () => undefined as App): Machine<App> {
    if (this.#machines.has(name)) throw simError('SIM_NODE_EXISTS', { context: { name } });
    const engine = this.#engine;
    const networkHost = this.#network.addHost(name);
    const settings = { ...defaultDiskSettings, ...this.#options.disk };
    const disk = new SimDisk({ engine, owner: networkHost, random: engine.random.fork(`disk:${name}`), settings });
    const notStarted = { cpuMs: 0, incarnation: 0, proc: undefined, host: undefined, started: undefined };
    const machine: Machine<App> = { name, networkHost, clock: new HostClock(), disk, start, ...notStarted };
    this.#machines.set(name, machine);
    return machine;
  }

  node(name: string): App {
    const machine = this.#machine(name);
    if (isAlive(machine) && machine.started !== undefined) return machine.started.app;
    const state = isAlive(machine) ? 'still starting' : 'crashed';
    throw simError('SIM_NODE_NOT_RUNNING', { context: { name, state } });
  }

  host(name: string): Host {
    const machine = this.#machine(name);
    if (isAlive(machine) && machine.host !== undefined) return machine.host;
    throw simError('SIM_NODE_NOT_RUNNING', { context: { name, state: 'crashed' } });
  }

  address(name: string, port: number): Address {
    checkValue('world.address', 'port', port, portCheck);
    return this.#machine(name).networkHost.endpoint(port).address;
  }

  state(name: string): 'running' | 'paused' | 'crashed' {
    const { proc } = this.#machine(name);
    if (proc?.alive !== true) return 'crashed';
    return proc.paused ? 'paused' : 'running';
  }

  everyNode(holds: (app: App, name: string) => boolean): boolean {
    checkValue('world.everyNode', 'the condition', holds, is.function);
    const alive = [...this.#machines.values()].filter(isAlive);
    if (alive.length === 0) {
      if (this.#isInCondition) return false;
      warnOfNothingChecked('world.everyNode', 'no node is running');
    }
    for (const { started, name } of alive) {
      if (started === undefined) return false;
      if (!callNow('The condition of world.everyNode', () => holds(started.app, name))) return false;
    }
    return true;
  }

  crash(name: string, kind: CrashKind = 'process'): void {
    checkValue('world.crash', 'kind', kind, crashCheck);
    const machine = this.#machine(name);
    const { networkHost, proc, disk } = machine;
    // A machine can lose power even if its process has already crashed, but not if it is already off.
    const losesPower = kind === 'host' && networkHost.up;
    if (isAlive(machine) || losesPower) this.#trace(kind === 'host' ? 'host-crash' : 'crash', machine);
    if (kind === 'host') networkHost.up = false;
    proc?.end(kind);
    machine.started = undefined;
    // End the process first, which abandons its disk operations in flight, and only then discard unsynced data.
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
      // The old host stays powered off for good, so whatever is sent to its address is lost. The new host takes over
      // its `group`, which is its side of the current partition.
      const { group } = machine.networkHost;
      machine.networkHost.up = false;
      machine.networkHost = this.#network.addHost(name);
      machine.networkHost.group = group;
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
    this.#trace('clock-drift', machine, Math.trunc(rate * 1_000_000)); // The trace takes integers, so use millionths.
  }

  /**
   * Changes the clock's rate and reschedules the process's timers, because the event queue is in world time. The old
   * queue entries can stay: a timer never fires early or twice.
   */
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
    if (ms > 0) this.#trace('cpu-slow', machine, Math.trunc(ms * 1_000)); // In microseconds.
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
      clock.correct(this.now); // Sets the wall clock to the true time.
      this.setCpuMs(name, 0);
      this.resume(name);
      if (!isAlive(machine)) this.#start(machine);
    }
    this.#engine.trace.world('calm');
  }

  at(ms: Millis, action: () => void): void {
    checkValue('world.at', 'ms', ms, timeCheck);
    checkValue('world.at', 'the action', action, is.function);
    const engine = this.#engine;
    const run = (): void => {
      // The action may call into a node, so treat it as such an event when deciding whether promises must settle.
      engine.called = true;
      engine.running = undefined; // If the action throws, no node must be blamed for it.
      action();
    };
    engine.schedule(ms, { run });
  }

  runFor(ms: Millis): void {
    checkValue('world.runFor', 'ms', ms, is.duration);
    this.#runner.runSync(this.now + ms);
  }

  run(ms: Millis): Promise<void> {
    checkValue('world.run', 'ms', ms, is.duration);
    return this.#runner.run(this.now + ms);
  }

  runUntil(condition: () => boolean, options?: UntilOptions): Promise<Millis> {
    return this.#runner.until(
      this.#wrapCondition('world.runUntil', condition),
      checkOptions('world.runUntil', options, untilChecks),
    );
  }

  runUntilSync(condition: () => boolean, options?: UntilOptions): Millis {
    return this.#runner.untilSync(
      this.#wrapCondition('world.runUntilSync', condition),
      checkOptions('world.runUntilSync', options, untilChecks),
    );
  }

  /**
   * Wraps the condition of a run, so that `everyNode` knows when it is called from there. The wrapper throws if the
   * condition returns a promise, which is truthy and would end the run immediately.
   */
  #wrapCondition(call: string, condition: () => boolean): () => boolean {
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

  /** Starts a new process on the machine, and powers the machine on if necessary. */
  #start(machine: Machine<App>): void {
    const engine = this.#engine;
    const proc = new SimProcess(engine, machine.networkHost, machine.clock, ++machine.incarnation);
    proc.cpuMs = machine.cpuMs;
    machine.networkHost.up = true;
    machine.proc = proc;
    machine.started = undefined;
    this.#trace('start', machine, proc.incarnation);
    machine.host = this.#createHost(machine, proc);

    // Call the start function. `engine.running` names the node that is blamed for an exception.
    engine.running = machine.name;
    let app: App | Promise<App>;
    try {
      app = machine.start(machine.host);
    } catch (cause) {
      throw this.#runner.failed(cause, machine.name);
    }
    engine.running = undefined;
    if (!isPromise(app)) {
      machine.started = { app };
      return;
    }

    // The start function is asynchronous. Make the runner yield to promises, so that it can continue. By the time it
    // settles, the process may be gone. Ignore its result if the node has restarted since, and its error if the process
    // has ended.
    engine.settled = true;
    const fail = this.#runner.watchStart(machine.name);
    app.then(
      (startedApp) => {
        if (proc === machine.proc) machine.started = { app: startedApp };
      },
      (cause: unknown) => {
        if (proc.alive) fail(cause);
      },
    );
  }

  #trace(kind: TraceKind, machine: Machine<App>, detail = 0): void {
    this.#engine.trace.event(kind, this.now, machine.networkHost, detail);
  }

  /** Creates the `Host` through which one process uses its machine. */
  #createHost(machine: Machine<App>, proc: SimProcess): Host {
    const engine = this.#engine;
    const network = this.#network;
    const { name, networkHost, disk } = machine;
    const { incarnation } = proc;
    const settings = { ...defaultStreamSettings, ...this.#options.streams };
    const streamRandom = engine.random.fork('streams').fork(name);
    // As with a real socket, port 0 asks for any free port.
    const endpoint = (port: number): Endpoint => {
      const number = port === 0 ? networkHost.freePort() : port;
      // Code can still run after its process has ended, for example after an `await`. It gets a port that the network
      // does not know, so that the real one stays free for the next process.
      return proc.alive ? networkHost.endpoint(number) : new Endpoint(networkHost, number);
    };
    return {
      name,
      ip: networkHost.ip,
      incarnation,
      clock: processClock(proc),
      // `fork` derives an independent random generator from a label. Never change a label, or old seeds would no longer
      // reproduce their runs.
      random: engine.random.fork(`node:${name}`).fork(`life:${incarnation}`),
      logger: {
        log(level, event, fields) {
          if (proc.alive) engine.trace.text('log', engine.now, networkHost, event, { level, ...fields });
        },
      },
      disk: disk.port(proc),
      transport: (port, options) => openTransport(network, endpoint(port), proc, options),
      streams: (port) => {
        const local = endpoint(port);
        const random = streamRandom.fork(`${incarnation}:${local.code}`);
        return new SimStreams({ network, endpoint: local, proc, random, chunkRandom: random.fork('chunks'), settings });
      },
      exit: (reason) => {
        if (!proc.alive) return;
        engine.trace.text('exit', engine.now, networkHost, reason);
        proc.end('process');
        machine.started = undefined;
      },
      buggify: this.#options.buggify === true ? this.#createBuggify(machine, proc) : () => false,
    };
  }

  /** Implements `Host.buggify`. A "site" is the name of a place in the node's code that can inject a fault. */
  #createBuggify({ name, networkHost }: Machine<App>, proc: SimProcess): Host['buggify'] {
    const engine = this.#engine;
    const draws = engine.random.fork('buggify').fork(`${name}:${proc.incarnation}`);
    return (site, probability = 0.05) => {
      // Each seed enables about a quarter of the sites. The choice depends only on the seed and the site, so it is the
      // same on every node and at every call.
      const isEnabled = chance(engine.random.fork('buggify-names').fork(site), 0.25);
      const happens = isEnabled && proc.alive && chance(draws, probability);
      if (happens) engine.trace.text('buggify', engine.now, networkHost, site);
      return happens;
    };
  }
}

function isPromise<App>(app: App | Promise<App>): app is Promise<App> {
  return app instanceof Promise;
}
