// The metadata service of one node. It answers the requests of clients and file servers (see messages.ts) from the
// node's replica of the metadata, and sends their writes through the replicated log.
//
// The logic is in two state machines that do no I/O:
// - `RequestMachine` (request-machine.ts) turns requests into log entries and reads.
// - `MasterMachine` (master/machine.ts), the "master", acts while this node leads the log. It watches the file servers,
//   and orders them to copy, verify and delete replicas. Its commands reach the log through the request machine.
//
// This file wires them up in two layers. `MetaMachines` connects the machines to each other and to ports that use
// callbacks, and the simulator runs it directly. `createMetaService` wraps it for real nodes: it adds promises, and
// guards against bugs in the application's callbacks.
import {
  drive,
  GrpError,
  type Clock,
  type Closable,
  type Driver,
  type OpenOptions,
  type Random,
  type Check,
  type Report,
} from '@grp/core';
import {
  isRecord,
  callbackError,
  checkOptions,
  Ending,
  guarded,
  guardedLogger,
  is,
  openChecks,
  PendingMap,
  reporterOf,
  required,
  type OptionChecks,
} from '@grp/core/internal';
import { masterConfig, serviceConfig, type MasterConfig, type ServiceConfig } from '../config.ts';
import { MasterMachine } from '../master/machine.ts';
import type {
  CopyFinding,
  CopyOrder,
  CopyProblem,
  DeletionOrder,
  MasterEffect,
  MasterInput,
  VerifyOrder,
} from '../master/context.ts';
import type { DfsMeta } from '../meta/meta.ts';
import { failed, type MetaReply, type MetaRequest } from '../messages.ts';
import type { Ack, RepairStatus, ServerId } from '../model.ts';
import { guardSync, isClock, isMeta, isMissing, isRandom, isSettings, resolving } from '../port-checks.ts';
import type { Membership, ReplicatedLog } from '../ports.ts';
import { refusalOf } from '../request-types.ts';
import { RequestMachine } from './request-machine.ts';
import type { LogFailure, RequestEffect, RequestInput } from './requests.ts';

/**
 * Sends the master's orders to file servers. Each order names the server's incarnation (the log position at which it
 * joined), so a server that has restarted since then refuses it.
 */
export interface FileServerOrders {
  /**
   * Tells a server to copy a replica from another server. Resolves with the target's acknowledgement, or with the
   * reason for the failure. Never rejects.
   */
  copy(order: CopyOrder): Promise<Ack | CopyProblem>;
  /** Tells a server to read its replica again, and resolves with what the server found. Never rejects. */
  verify(order: VerifyOrder): Promise<CopyFinding>;
  /** Resolves with true when the server has deleted everything in the order. Never rejects. */
  remove(order: DeletionOrder): Promise<boolean>;
}

/** Options of `createMetaService`. */
export interface MetaServiceOptions extends OpenOptions {
  readonly log: ReplicatedLog;
  /** The state machine that `log` applies its entries to. */
  readonly meta: DfsMeta;
  readonly membership: Membership;
  readonly orders: FileServerOrders;
  readonly clock: Clock;
  /** The source of the ids of blobs (contents of file versions). Use `systemRandom` in production. */
  readonly random: Random;
  /**
   * Called if the service hits an internal error, which is a bug. The service has then stopped, and the node must stop
   * too.
   */
  readonly onFatal: (cause: unknown) => void;
  readonly config?: Partial<ServiceConfig>;
  /** Settings for repair and rebalancing. See `masterConfig`. */
  readonly master?: Partial<MasterConfig>;
  /**
   * Returns the servers that are being retired, which means that their replicas are being moved away. The replies to
   * heartbeats list them. With this option, followers also avoid placing new replicas on them.
   */
  readonly retiring?: () => readonly ServerId[];
  /**
   * Runs a callback at the end of this turn of the event loop, like `setImmediate`. With this option, requests that
   * arrive in the same turn share a log entry.
   */
  readonly defer?: (callback: () => void) => void;
}

/** The metadata service of one node. It responds to requests, and acts as the master while this node leads the log. */
export interface MetaService extends Closable {
  /** Handles a request, and resolves with the reply. Never rejects: an error is returned as a reply. */
  answer(request: MetaRequest): Promise<MetaReply>;
  /** Call this whenever the log's `leading`, `serving` or `leader()` changes. */
  leadershipChanged(): void;
  /** Stops the service. Requests that are still waiting get the reply `failed`. Idempotent. */
  close(): Promise<void>;
}

const serviceChecks: OptionChecks<MetaServiceOptions> = {
  ...openChecks,
  log: required(is.objectWith('propose', 'readBarrier', 'leader')),
  meta: required(isMeta),
  membership: required(is.objectWith('up', 'onChange')),
  orders: required(is.objectWith('copy', 'verify', 'remove')),
  clock: required(isClock),
  random: required(isRandom),
  onFatal: is.function,
  config: isSettings,
  master: isSettings,
  retiring: is.function,
  defer: is.function,
};

/**
 * Wraps the application's callbacks. If one throws or returns an invalid value, the error is reported, and a safe
 * fallback is used as its result.
 */
function guardedPorts({ log, membership, orders, retiring }: MetaServiceOptions, report: Report) {
  // Describes a callback: its name for error messages, the check of its result, and the fallback.
  const expecting = <const Result>(what: string, gives: Check, otherwise: Result) => ({
    what,
    gives,
    otherwise,
    report,
  });
  const ids = is.listOf(is.string);
  const isOutcome = is.such('an acknowledgement or a problem', (value) => typeof value === 'string' || isRecord(value));
  let lastUp: readonly ServerId[] = [];
  const up = guardSync<readonly ServerId[] | undefined>(expecting('membership.up', ids, undefined), () =>
    membership.up(),
  );
  return {
    leader: guardSync(
      expecting('log.leader', is.either(is.string, isMissing), undefined),
      () => log.leader() ?? undefined,
    ),
    isCurrent: guardSync(expecting('log.isCurrent', is.anything, false), () => log.isCurrent?.()),
    up: () => {
      // If the callback fails, keep the previous list. An empty one would make all servers look down.
      lastUp = up() ?? lastUp;
      return lastUp;
    },
    retiring: retiring && guardSync(expecting('retiring', ids, []), retiring),
    copy: resolving(expecting('orders.copy', isOutcome, 'target-unreachable'), (order: CopyOrder) =>
      orders.copy(order),
    ),
    verify: resolving(expecting('orders.verify', is.string, 'unknown'), (order: VerifyOrder) => orders.verify(order)),
    remove: resolving(expecting('orders.remove', is.boolean, false), (order: DeletionOrder) => orders.remove(order)),
  };
}

/**
 * Starts the metadata service of one node. Pass requests to its `answer`, and call its `leadershipChanged` whenever the
 * leadership of the log changes.
 * @throws GrpError ARGUMENT_INVALID, CONFIG_INVALID
 */
export function createMetaService(given: MetaServiceOptions): MetaService {
  const options = checkOptions('createMetaService', given, serviceChecks);
  options.signal?.throwIfAborted();
  const { log, membership } = options;
  const report = reporterOf({ onError: options.onError, logger: guardedLogger(options.logger) });
  const { retiring, ...ports } = guardedPorts(options, report);
  const ending = new Ending(); // runs `release` once, on `close` or after a fatal error

  // Start the machines, and keep them informed of the leadership and of the running servers.
  const leadershipChanged = (): void => {
    const { leading, serving } = log;
    machines.lead({ leading, serving, leader: ports.leader() });
  };
  const failureOf = (cause: unknown): LogFailure => {
    if (cause instanceof GrpError) return logFailureOf(cause);
    report(callbackError('The log', cause));
    return 'unknown';
  };
  const onFatal = (cause: unknown): void => {
    void ending.end(release, cause as Error);
    (options.onFatal ?? ((bug) => report(callbackError('The metadata service', bug))))(cause);
  };
  const machines = new MetaMachines(
    { ...options, ...(retiring && { retiring }), onFatal },
    machinePorts(log, { ...ports, failureOf, onFailed: leadershipChanged }),
  );
  const notifyUp = (): void => machines.up(ports.up());
  const unsubscribeMembership = guarded(report, 'The result of membership.onChange', membership.onChange(notifyUp));
  function release(): void {
    unsubscribeMembership();
    machines.stop();
  }
  notifyUp();
  leadershipChanged();

  return {
    answer(request) {
      const refusal = refusalOf(request);
      if (refusal !== undefined) return Promise.resolve(refusal);
      return new Promise((resolve) => machines.answer(request, ports.isCurrent() === true, resolve));
    },
    leadershipChanged,
    close: () => ending.end(release),
    closed: ending.closed,
  };
}

/** What `machinePorts` needs besides the log. */
interface PortParts extends FileServerOrders {
  /** Classifies an error of the log as a `LogFailure`, which is a string such as `not-leader`. */
  readonly failureOf: (cause: unknown) => LogFailure;
  /** Called after a proposal or a read barrier has failed, which may mean that the leader has changed. */
  readonly onFailed: () => void;
}

/** Adapts the log and the file servers from promises to the callbacks of `MetaPorts`. */
function machinePorts(log: ReplicatedLog, parts: PortParts): MetaPorts {
  const fromLog = async <Result>(ask: () => Promise<Result>, done: (result: Result | LogFailure) => void) => {
    let outcome: Result | LogFailure;
    try {
      outcome = await ask();
    } catch (cause) {
      done(parts.failureOf(cause));
      return parts.onFailed();
    }
    return done(outcome);
  };
  const checkedResult = (result: Uint8Array | LogFailure): Uint8Array | LogFailure =>
    typeof result === 'string' || is.bytes.holds(result)
      ? result
      : parts.failureOf(new TypeError('propose must resolve with the result of DfsMeta.apply'));
  return {
    propose: (entry, done) =>
      void fromLog(
        () => log.propose(entry, {}),
        (result) => done(checkedResult(result)),
      ),
    barrier: (done) =>
      void fromLog(
        () => log.readBarrier({}),
        (failure) => done(typeof failure === 'string' ? failure : undefined),
      ),
    copy: (order, done) => void parts.copy(order).then(done),
    verify: (order, done) => void parts.verify(order).then(done),
    remove: (order, done) => void parts.remove(order).then(done),
  };
}

/**
 * The I/O that `MetaMachines` needs: the replicated log, and the methods of `FileServerOrders`. Results are passed to
 * callbacks, so that simulations need no promises.
 */
export interface MetaPorts {
  /**
   * Appends an entry to the log. Calls `done` with the result of `DfsMeta.apply`, or with the reason for the failure.
   */
  propose(entry: Uint8Array, done: (result: Uint8Array | LogFailure) => void): void;
  /** Calls `done` when this replica has everything that was committed before the call, or with a failure. */
  barrier(done: (failure: LogFailure | undefined) => void): void;
  copy(order: CopyOrder, done: (outcome: Ack | CopyProblem) => void): void;
  verify(order: VerifyOrder, done: (finding: CopyFinding) => void): void;
  remove(order: DeletionOrder, done: (isDone: boolean) => void): void;
}

/**
 * Runs the request machine and the master of one node. It passes messages between them, and performs their I/O through
 * `MetaPorts`. Most applications use `createMetaService` instead.
 */
export class MetaMachines {
  readonly #ports: MetaPorts;
  readonly #clock: Clock;
  readonly #masterMachine: MasterMachine;
  /** Each driver runs one machine: `push` queues an input for it, and returns false if it cannot take it. */
  readonly #requests: Driver<RequestInput>;
  readonly #master: Driver<MasterInput>;
  /** The callbacks of unanswered requests, by "ticket", the number that identifies a request to the machines. */
  readonly #waiting = new PendingMap<number, (reply: MetaReply) => void>();
  readonly #unsubscribeMeta: () => void;
  /** The file servers that are probably running. See `up`. */
  #running: readonly ServerId[] = [];
  #lastTicket = 0;

  /** @throws GrpError CONFIG_INVALID */
  constructor(
    options: Pick<
      MetaServiceOptions,
      'meta' | 'clock' | 'random' | 'onFatal' | 'config' | 'master' | 'defer' | 'retiring'
    >,
    ports: MetaPorts,
  ) {
    const { meta, clock, random, onFatal, defer } = options;
    this.#ports = ports;
    this.#clock = clock;
    const config = serviceConfig.resolve(options.config);
    const master = new MasterMachine({ meta, config: masterConfig.resolve(options.master), service: config });
    const requests = new RequestMachine({
      meta,
      config,
      random: random.fork('requests'),
      free() {
        // Report retiring servers as full, so that no new replicas are placed on them.
        const retiring = options.retiring?.() ?? [];
        return retiring.length === 0
          ? master.free
          : new Map([...master.free, ...retiring.map((id) => [id, 0] as const)]);
      },
      running: () => this.#running,
      isClosed: (server, incarnation) => master.isClosed(server, incarnation),
      hasHeartbeat: (server) => master.free.has(server),
    });
    const common = { clock, onFatal, ...(defer && { defer }) };
    this.#masterMachine = master;
    this.#master = drive({ ...common, machine: master, perform: (effect) => this.#performMasterEffect(effect) });
    this.#requests = drive({ ...common, machine: requests, perform: (effect) => this.#performRequestEffect(effect) });
    this.#unsubscribeMeta = meta.onApplied(() => this.#master.push({ type: 'applied' }));
  }

  /**
   * Handles a request, and calls `done` exactly once. An error is passed as a reply.
   * @param isCurrent whether this replica of the metadata has all committed entries, so that a read needs no barrier
   */
  answer(request: MetaRequest, isCurrent: boolean, done: (reply: MetaReply) => void): void {
    const ticket = ++this.#lastTicket;
    this.#waiting.set(ticket, (reply) => {
      // `add-holders` registers newly stored replicas. They may have replaced replicas that the master has marked as
      // corrupt, so tell it.
      if (reply.kind === 'done' && request.kind === 'add-holders') {
        this.#master.push({ type: 'stored', items: request.items });
      }
      done(reply);
    });
    if (!this.#requests.push({ type: 'request', ticket, request, wallMs: this.#clock.wallMs(), isCurrent })) {
      this.#reply(ticket, stopped);
    }
  }

  /**
   * Call this whenever the log's `leading`, `serving` or `leader()` changes. `serving` is false while this node is
   * recovering, and the master does not act during that time.
   */
  lead(now: { readonly leading: boolean; readonly serving: boolean; readonly leader: string | undefined }): void {
    this.#requests.push({ type: 'leadership', ...now });
    this.#master.push({ type: 'lead', leading: now.leading && now.serving });
  }

  /** Tells the machines which file servers are probably running, according to the failure detector. */
  up(servers: readonly ServerId[]): void {
    this.#running = servers;
    this.#master.push({ type: 'up', servers });
  }

  status(): RepairStatus {
    return this.#masterMachine.status();
  }

  /** Stops both machines. Requests that are still waiting get the reply `failed`. */
  stop(): void {
    this.#unsubscribeMeta();
    this.#requests.stop();
    this.#master.stop();
    for (const ticket of this.#waiting.keys()) this.#reply(ticket, stopped);
  }

  #reply(ticket: number, reply: MetaReply): void {
    const done = this.#waiting.get(ticket);
    this.#waiting.delete(ticket);
    done?.(reply);
  }

  #performRequestEffect(effect: RequestEffect): void {
    const requests = this.#requests;
    if (effect.type === 'reply') this.#reply(effect.ticket, effect.reply);
    // `result` is the outcome of a command that the master has proposed, and `master` is a request for it to answer.
    else if (effect.type === 'result') this.#master.push(effect);
    else if (effect.type === 'master') {
      this.#master.push({ type: 'request', ticket: effect.ticket, request: effect.request });
    } else if (effect.type === 'barrier') {
      const { barrier } = effect;
      this.#ports.barrier((failure) => requests.push({ type: 'barrier', barrier, failure }));
    } else {
      const { entry, bytes } = effect;
      this.#ports.propose(bytes, (answer) =>
        requests.push(
          typeof answer === 'string'
            ? { type: 'not-proposed', entry, failure: answer }
            : { type: 'proposed', entry, answer },
        ),
      );
    }
  }

  #performMasterEffect(effect: MasterEffect): void {
    const master = this.#master;
    if (effect.type === 'propose') {
      this.#requests.push({ ...effect, type: 'command' });
    } else if (effect.type === 'reply') this.#reply(effect.ticket, effect.reply);
    else if (effect.type === 'copy') {
      // `copy`, like `verification` and `deletion` below, is the number by which the master recognizes its order.
      const { copy } = effect.order;
      this.#ports.copy(effect.order, (outcome) =>
        master.push(
          typeof outcome === 'string'
            ? { type: 'not-copied', copy, problem: outcome }
            : { type: 'copied', copy, ack: outcome },
        ),
      );
    } else if (effect.type === 'verify') {
      const { verification } = effect.order;
      this.#ports.verify(effect.order, (finding) => master.push({ type: 'verified', verification, finding }));
    } else {
      const { deletion } = effect.order;
      this.#ports.remove(effect.order, (isDone) => master.push({ type: isDone ? 'deleted' : 'not-deleted', deletion }));
    }
  }
}

/** The reply marks the outcome as unknown, because a write that was already proposed may still be committed. */
const stopped = failed('DFS_META_UNREACHABLE', 'this node is stopping', true);

/** Classifies an error of the log. `ReplicatedLog.propose` lists the kinds that it throws. */
function logFailureOf(cause: GrpError): LogFailure {
  if (cause.kind === 'conflict') return 'not-leader';
  if (cause.kind === 'no-quorum') return 'no-quorum';
  return cause.kind === 'failure' && cause.context['retryAfterMs'] !== undefined ? 'busy' : 'unknown';
}
