import {
  drive,
  GrpError,
  isRecord,
  type Clock,
  type Closable,
  type Driver,
  type OpenOptions,
  type Random,
} from '@grp/core';
import {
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
  type Check,
  type OptionChecks,
  type Report,
} from '@grp/core/edge';
import { requestProblem } from '../codec.ts';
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
import { levelOf } from './levels.ts';
import { failureReply, RequestMachine } from './request-machine.ts';
import type { LogFailure, RequestEffect, RequestInput } from './requests.ts';

/**
 * The orders of the master to file servers. Each order names the server's incarnation. A server that has restarted
 * since then refuses it.
 */
export interface FileServerOrders {
  /** Resolves with the acknowledgement of the target, or with the reason of the failure. Never rejects. */
  copy(order: CopyOrder): Promise<Ack | CopyProblem>;
  /** Has the server read its replica again. Never rejects. */
  verify(order: VerifyOrder): Promise<CopyFinding>;
  /** Resolves with true when the server has deleted everything in the order. Never rejects. */
  remove(order: DeletionOrder): Promise<boolean>;
}

/** What the metadata service of one node runs on. */
export interface MetaServiceOptions extends OpenOptions {
  readonly log: ReplicatedLog;
  /** The state machine that `log` applies its entries to. */
  readonly meta: DfsMeta;
  readonly membership: Membership;
  readonly orders: FileServerOrders;
  readonly clock: Clock;
  /** Creates the blob ids. Use `systemRandom` in production. */
  readonly random: Random;
  /** A bug: the node must stop. */
  readonly onFatal: (cause: unknown) => void;
  readonly config?: Partial<ServiceConfig>;
  /** Settings of repair and rebalancing: `masterConfig`. */
  readonly master?: Partial<MasterConfig>;
  /** The servers that retire, from the responses to heartbeats. Then also a follower places no replicas on them. */
  readonly retiring?: () => readonly ServerId[];
  /** Calls back at the end of this turn (`setImmediate`): requests that arrive in one turn then share a log entry. */
  readonly defer?: (callback: () => void) => void;
}

/** The metadata service of one node. It responds to requests, and acts as the master while this node leads the log. */
export interface MetaService extends Closable {
  /** Never rejects. Errors are replies, too. */
  answer(request: MetaRequest): Promise<MetaReply>;
  /** Call it when the log starts or stops leading or serving, and when it knows another leader. */
  leadershipChanged(): void;
  /** @deprecated It is called `leadershipChanged`. */
  standingChanged(): void;
  /** Ends the timers. Waiting requests get the reply `failed`. Idempotent. */
  close(): Promise<void>;
  /** @deprecated It is called `close`. */
  stop(): void;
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

/** The functions of the program. If one fails, the error is reported, and the cautious result counts. */
function guardedPorts({ log, membership, orders, retiring }: MetaServiceOptions, report: Report) {
  const giving = <const Result>(what: string, gives: Check, otherwise: Result) => ({ what, gives, otherwise, report });
  const ids = is.listOf(is.string);
  const isOutcome = is.such('an acknowledgement or a problem', (value) => typeof value === 'string' || isRecord(value));
  let lastUp: readonly ServerId[] = [];
  const up = guardSync<readonly ServerId[] | undefined>(giving('membership.up', ids, undefined), () => membership.up());
  return {
    leader: guardSync(
      giving('log.leader', is.either(is.string, isMissing), undefined),
      () => log.leader() ?? undefined,
    ),
    isCurrent: guardSync(giving('log.isCurrent', is.anything, false), () => log.isCurrent?.()),
    up: () => (lastUp = up() ?? lastUp),
    retiring: retiring && guardSync(giving('retiring', ids, []), retiring),
    copy: resolving(giving('orders.copy', isOutcome, 'target-unreachable'), (order: CopyOrder) => orders.copy(order)),
    verify: resolving(giving('orders.verify', is.string, 'unknown'), (order: VerifyOrder) => orders.verify(order)),
    remove: resolving(giving('orders.remove', is.boolean, false), (order: DeletionOrder) => orders.remove(order)),
  };
}

/** @throws GrpError ARGUMENT_INVALID, CONFIG_INVALID */
export function createMetaService(given: MetaServiceOptions): MetaService {
  const options = checkOptions('createMetaService', given, serviceChecks);
  options.signal?.throwIfAborted();
  const { log, membership } = options;
  const report = reporterOf({ onError: options.onError, logger: guardedLogger(options.logger) });
  const { retiring, ...ports } = guardedPorts(options, report);
  const ending = new Ending();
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
  const ignoreMembership = guarded(report, 'The result of membership.onChange', membership.onChange(notifyUp));
  function release(): void {
    ignoreMembership();
    machines.stop();
  }
  notifyUp();
  leadershipChanged();
  const respond = (request: MetaRequest): Promise<MetaReply> =>
    new Promise((resolve) => machines.answer(request, ports.isCurrent() === true, resolve));
  const handleAtLevel = async (level: number, request: MetaRequest): Promise<MetaReply> => {
    try {
      const refusal = await log.levels?.raise(level);
      if (refusal !== undefined) return failed(refusal.isFinal ? 'DFS_REQUEST_INVALID' : 'DFS_BUSY', refusal.problem);
    } catch (cause) {
      return failureReply(failureOf(cause), ports.leader());
    }
    return respond(request);
  };
  return {
    answer(request) {
      const refusal = refusalOf(request);
      if (refusal !== undefined) return Promise.resolve(refusal);
      const level = levelOf(request);
      const isRaised = level > (log.levels?.current ?? Infinity) && requestProblem(request) === undefined;
      return isRaised ? handleAtLevel(level, request) : respond(request);
    },
    leadershipChanged,
    standingChanged: leadershipChanged,
    close: () => ending.end(release),
    closed: ending.closed,
    stop: () => void ending.end(release),
  };
}

interface PortParts extends FileServerOrders {
  readonly failureOf: (cause: unknown) => LogFailure;
  /** Called after a request to the log has failed. */
  readonly onFailed: () => void;
}

/** The log and the file servers, with callbacks instead of promises. */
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
  const proposed = (result: Uint8Array | LogFailure): Uint8Array | LogFailure =>
    typeof result === 'string' || is.bytes.holds(result)
      ? result
      : parts.failureOf(new TypeError('propose must resolve with the result of DfsMeta.apply'));
  return {
    hasLevels: log.levels !== undefined,
    propose: (entry, done) =>
      void fromLog(
        () => log.propose(entry, {}),
        (result) => done(proposed(result)),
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
 * What the machines of a metadata service ask for. Responses come by callbacks, so that simulations need no promises.
 */
export interface MetaPorts {
  /** The log keeps out servers that cannot read its entries, so the machines need not look for them (default false). */
  readonly hasLevels?: boolean;
  /** Responds with the result of `DfsMeta.apply`. */
  propose(entry: Uint8Array, done: (result: Uint8Array | LogFailure) => void): void;
  barrier(done: (failure: LogFailure | undefined) => void): void;
  copy(order: CopyOrder, done: (outcome: Ack | CopyProblem) => void): void;
  verify(order: VerifyOrder, done: (finding: CopyFinding) => void): void;
  remove(order: DeletionOrder, done: (isDone: boolean) => void): void;
}

/** The machines of a metadata service, connected with each other. */
export class MetaMachines {
  readonly #ports: MetaPorts;
  readonly #clock: Clock;
  readonly #machine: MasterMachine;
  readonly #requests: Driver<RequestInput>;
  readonly #master: Driver<MasterInput>;
  readonly #waiting = new PendingMap<number, (reply: MetaReply) => void>();
  readonly #ignoreMeta: () => void;
  #running: readonly ServerId[] = [];
  #ticket = 0;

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
        const retiring = options.retiring?.() ?? [];
        return retiring.length === 0
          ? master.free
          : new Map([...master.free, ...retiring.map((id) => [id, 0] as const)]);
      },
      running: () => this.#running,
      isClosed: (server, incarnation) => master.isClosed(server, incarnation),
      storesInline: (server) => master.storesInline(server),
      keepsDetails: (server) => ports.hasLevels === true || master.keepsDetails(server),
    });
    const common = { clock, onFatal, ...(defer && { defer }) };
    this.#machine = master;
    this.#master = drive({ ...common, machine: master, perform: (effect) => this.#performMaster(effect) });
    this.#requests = drive({ ...common, machine: requests, perform: (effect) => this.#perform(effect) });
    this.#ignoreMeta = meta.onApplied(() => this.#master.push({ type: 'applied' }));
  }

  /**
   * Calls `done` once, with a reply also for errors.
   * @param isCurrent whether this replica of the metadata has everything that is committed now
   */
  answer(request: MetaRequest, isCurrent: boolean, done: (reply: MetaReply) => void): void {
    const ticket = ++this.#ticket;
    this.#waiting.set(ticket, (reply) => {
      if (reply.kind === 'done' && request.kind === 'add-holders') {
        this.#master.push({ type: 'stored', items: request.items });
      }
      done(reply);
    });
    if (!this.#requests.push({ type: 'request', ticket, request, wallMs: this.#clock.wallMs(), isCurrent })) {
      this.#reply(ticket, stopped);
    }
  }

  /** Call it when the log starts or stops leading or serving, and when it knows another leader. */
  lead(now: { readonly leading: boolean; readonly serving: boolean; readonly leader: string | undefined }): void {
    this.#requests.push({ type: 'leadership', ...now });
    this.#master.push({ type: 'lead', leading: now.leading && now.serving });
  }

  /** The file servers that probably run now. */
  up(servers: readonly ServerId[]): void {
    this.#running = servers;
    this.#master.push({ type: 'up', servers });
  }

  status(): RepairStatus {
    return this.#machine.status();
  }

  /** Ends the timers. Waiting requests get the reply `failed`. */
  stop(): void {
    this.#ignoreMeta();
    this.#requests.stop();
    this.#master.stop();
    for (const ticket of this.#waiting.keys()) this.#reply(ticket, stopped);
  }

  #reply(ticket: number, reply: MetaReply): void {
    const done = this.#waiting.get(ticket);
    this.#waiting.delete(ticket);
    done?.(reply);
  }

  #perform(effect: RequestEffect): void {
    const requests = this.#requests;
    if (effect.type === 'reply') this.#reply(effect.ticket, effect.reply);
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

  #performMaster(effect: MasterEffect): void {
    const master = this.#master;
    if (effect.type === 'propose') {
      this.#requests.push({ type: 'command', ticket: effect.ticket, command: effect.command });
    } else if (effect.type === 'reply') this.#reply(effect.ticket, effect.reply);
    else if (effect.type === 'copy') {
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

const stopped = failed('DFS_META_UNREACHABLE', 'this node is stopping', true);

function logFailureOf(cause: GrpError): LogFailure {
  if (cause.kind === 'conflict') return 'not-leader';
  if (cause.kind === 'no-quorum') return 'no-quorum';
  return cause.kind === 'failure' && cause.context['retryAfterMs'] !== undefined ? 'busy' : 'unknown';
}
