// Runs the state machine that manages a server's membership (machine.ts), on behalf of `GroupManager` (manager.ts). It
// passes inputs to the machine, and performs its effects: requests to peers, writes of group.json and configuration
// changes. Callers can also wait `until` the machine's state meets a condition.
import {
  drive,
  GrpError,
  type Cancel,
  type Clock,
  type Driver,
  type Logger,
  type Millis,
  type Random,
} from '@grp/core';
import type { MembershipStep } from '../../protocol/effects.ts';
import type { RaftStatus } from '../../protocol/machine.ts';
import type { ServerId } from '../../protocol/types.ts';
import type { Raft } from '../../server/api.ts';
import { statusOf } from '../status.ts';
import type { GroupMemory, PeerAnswer, PeerQuestion } from './facts.ts';
import { ManagerMachine, type GroupInput } from './machine.ts';
import type { GroupEffect, GroupOptions, GroupState } from './state.ts';

/** What the effects of the machine need from the host. */
export interface RunnerPorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Returns the Raft server, or undefined while the log is not open. */
  readonly raft: () => Raft | undefined;
  /** Sends a request to the address `to`. Must reject if there is no valid response within about a second. */
  readonly ask: (to: string, request: PeerQuestion) => Promise<PeerAnswer>;
  /** Stores `memory`, and resolves when it is synced. The runner handles the error DISK_FULL by retrying later. */
  readonly save: (memory: GroupMemory) => Promise<void>;
  /** Called with the address at which a server of the group has been heard. */
  readonly learn: (id: ServerId, address: string) => void;
  /** Closes the empty log, and opens it again as a new server with another id. */
  readonly startOver: () => void;
  /** Called if the disk has failed, or on a bug. */
  readonly onFatal: (cause: unknown) => void;
}

/** The pause before a write to a full disk is repeated. */
const fullDiskRetryMs = 1_000;
/** The timeout of an automatic configuration change. */
const changeTimeoutMs = 5_000;

export function isDiskFull(cause: unknown): boolean {
  return cause instanceof GrpError && cause.code === 'DISK_FULL';
}

export class GroupRunner {
  readonly ports: RunnerPorts;
  readonly state: GroupState;
  readonly #group: string;
  readonly #poll: () => void;
  readonly #driver: Driver<GroupInput>;
  /** The pending calls of `until`. Each function resolves its promise and returns true once its condition holds. */
  readonly #waiting = new Set<() => boolean>();
  /** The end of the queue of writes, which run one at a time. Never rejects. */
  #saves: Promise<void> = Promise.resolve();
  #cancelRetry: Cancel | undefined;
  #isStopped = false;

  /** @param poll is called when the machine needs a fresh `observed` input with the server's surroundings */
  constructor(ports: RunnerPorts, group: string, options: GroupOptions, poll: () => void) {
    const { clock, random, onFatal } = ports;
    const machine = new ManagerMachine({ ...options, random, now: clock.now(), wallMs: clock.wallMs() });
    this.ports = ports;
    this.state = machine.state;
    this.#group = group;
    this.#poll = poll;
    this.#driver = drive({ machine, clock, perform: (effect) => this.#perform(effect), onFatal });
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  /** Whether a write of group.json has failed because the disk is full, and is being retried. */
  get isWaitingForSpace(): boolean {
    return this.#cancelRetry !== undefined;
  }

  /** Writes group.json, after all earlier writes. */
  save(memory: GroupMemory): Promise<void> {
    const saved = this.#saves.then(() => this.ports.save(memory));
    this.#saves = saved.catch(() => {});
    return saved;
  }

  status(): RaftStatus | undefined {
    return statusOf(this.ports.raft);
  }

  /** Passes the current Raft status to the machine. Unlike a poll, this leaves out the surroundings. */
  refreshStatus(): void {
    this.push({ type: 'observed', status: this.status() });
  }

  /** Passes a peer's request or an effect's result to the machine, after refreshing its copy of the Raft status. */
  pushWithStatus(input: GroupInput): void {
    this.push({ type: 'glanced', status: this.status() });
    this.push(input);
  }

  push(input: GroupInput): void {
    // The second argument makes the driver accept the input even if its queue is full.
    this.#driver.push(input, true);
    // If a step is running, the driver only queues the input. So check the waiters later, in a microtask.
    if (this.#waiting.size > 0) void Promise.resolve().then(() => this.#checkWaiters());
  }

  /**
   * Resolves as soon as `holds` returns true, or the runner stops. The condition is checked again after each input.
   */
  until(holds: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      const isDone = (): boolean => {
        if (!this.#isStopped && !holds()) return false;
        resolve();
        return true;
      };
      if (!isDone()) this.#waiting.add(isDone);
    });
  }

  /**
   * Asks all peers for their facts now, and resolves when each has responded or timed out, or this server's group has
   * been replaced.
   * @param isEnough ends the wait early if it returns true. It receives the time at which the survey began.
   */
  survey(isEnough?: (since: Millis) => boolean): Promise<void> {
    const since = this.ports.clock.now();
    this.push({ type: 'survey' });
    // A peer is done if it has been heard since, or a request sent since has ended (`checkedAt`).
    const isDone = (): boolean =>
      [...this.state.peers.values()].every(({ checkedAt, heardAt }) => heardAt > since || checkedAt >= since);
    return this.until(() => this.state.gaveWay !== undefined || isEnough?.(since) === true || isDone());
  }

  /** Stops the machine, ends all waits, and resolves when the last write has ended. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#cancelRetry?.();
    this.#driver.stop();
    this.#checkWaiters();
    await this.#saves;
  }

  #perform(effect: GroupEffect): void {
    const { ask, learn, startOver } = this.ports;
    switch (effect.type) {
      case 'observe':
        return this.#poll();
      case 'ask':
        return void ask(effect.to, effect.request)
          .catch(() => 'silent' as const)
          .then((response) => this.pushWithStatus({ type: 'answered', from: effect.to, response }));
      case 'save':
        return this.#saveWhenSpace(effect.memory);
      case 'change':
        return void this.#change(effect.steps).then(() => this.pushWithStatus({ type: 'changed' }));
      case 'learn':
        return learn(effect.id, effect.address);
      case 'start-over':
        return startOver();
    }
  }

  async #change(steps: readonly MembershipStep[]): Promise<void> {
    const { raft, logger } = this.ports;
    const fields = { group: this.#group, what: steps.map(({ type, id }) => `${type} ${id}`).join(', ') };
    try {
      await raft()?.change(steps, { timeoutMs: changeTimeoutMs });
      logger.log('info', 'raft.group-changed', fields);
    } catch (cause) {
      logger.log('debug', 'raft.group-unchanged', { ...fields, problem: cause instanceof Error ? cause.message : '' });
    }
  }

  /**
   * Stores `memory`, and retries while the disk is full, as the log does. Until the write is done, the machine begins
   * no other write and no configuration change.
   */
  #saveWhenSpace(memory: GroupMemory): void {
    const { clock, logger, onFatal } = this.ports;
    const onSaved = (): void => {
      this.#cancelRetry = undefined;
      this.pushWithStatus({ type: 'saved', memory });
      // This server's group has been replaced. Poll now, so that the host sees the conflict.
      if (memory.gaveWay !== undefined) this.#poll();
    };

    void this.save(memory).then(onSaved, (cause: unknown) => {
      if (!isDiskFull(cause)) return onFatal(cause);
      if (this.#isStopped) return;
      const hint = 'The disk is full, so group.json is not written. Free some space; the server continues by itself.';
      if (!this.isWaitingForSpace) logger.log('warn', 'raft.group-unsaved', { group: this.#group, hint });
      this.#cancelRetry = clock.wakeAt(clock.now() + fullDiskRetryMs, () => this.#saveWhenSpace(memory));
      this.#checkWaiters();
    });
  }

  #checkWaiters(): void {
    for (const isDone of this.#waiting) if (isDone()) this.#waiting.delete(isDone);
  }
}
