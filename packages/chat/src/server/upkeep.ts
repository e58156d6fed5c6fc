import { causeText, GrpError, type Cancel, type Clock, type Logger } from '@grp/core';
import { encodeShape } from '@grp/core/wire';
import { randomBytes } from 'node:crypto';
import { Command, type ChangeOf } from '../log-messages.ts';
import { parseRoom } from '../names.ts';
import type { ReplicatedLog } from '../ports.ts';
import { clockErrorMaxMs, followClock } from '../retention.ts';
import { newestVersion } from '../state.ts';
import type { ChatView } from '../view.ts';
import { intentOf } from './access.ts';
import { Gate } from './gate.ts';

interface UpkeepOptions {
  readonly log: ReplicatedLog;
  readonly view: () => ChatView;
  readonly clock: Clock;
  readonly logger: Logger;
  /** How long a login is valid. */
  readonly sessionMs: number;
}

const roundMs = 60_000;
/** Sessions that last too long are shortened if two checks find them, because this clock may be behind for a moment. */
const sessionsCheckMs = 3_600_000;
/** After older servers have prevented a repair, they are asked again after this time. */
const askAgainMs = 10_000;

/** The changes that a server makes by itself: it corrects the time of the log, forgets messages, and frees names. */
export class Upkeep {
  /** All commands of this server pass it. */
  readonly gate: Gate;
  readonly #options: UpkeepOptions;
  #cancel: Cancel | undefined;
  #refusedAt = -Infinity;
  #repairing: Promise<void> | undefined;
  #freeing: Promise<boolean> | undefined;
  /** The deleted messages that were left when space was last freed. */
  #deletedLeft = 0;
  #sessions = { checkedAt: -Infinity, wereTooLong: false };
  #steady: { last?: { readonly timeMs: number; readonly readAt: number } } = {};

  constructor(options: UpkeepOptions, gate = new Gate(options.view)) {
    this.gate = gate;
    this.#options = options;
  }

  /** For the same server's requests that take another way to the log. A server has only one steady time. */
  through(log: ReplicatedLog): Upkeep {
    const other = new Upkeep({ ...this.#options, log }, this.gate);
    other.#steady = this.#steady;
    return other;
  }

  start(): void {
    const { clock, logger } = this.#options;
    this.#cancel?.();
    const cancel = clock.wakeAt(clock.now() + roundMs, () => {
      void this.#round()
        .catch((cause: unknown) => {
          // Only the leader can change the log, and all servers try it.
          const isUsual = cause instanceof GrpError && ['conflict', 'no-quorum'].includes(cause.kind);
          if (!isUsual) logger.log('warn', 'chat.upkeep-failed', { problem: causeText(cause) });
        })
        .finally(() => this.#cancel === cancel && this.start());
    });
    this.#cancel = cancel;
  }

  close(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }

  /** Whether commands of this version may be proposed without raising the level. */
  has(version: number): boolean {
    const { log, view } = this.#options;
    return Math.max(view().version, log.levels?.current ?? log.commandVersion?.() ?? newestVersion) >= version;
  }

  /** Call it before each proposal: the steady time must begin before this server's clock has written to the log. */
  beginSteadyTime(): void {
    if (this.#steady.last !== undefined) return;
    const { log, view, clock } = this.#options;
    if (log.serving) this.#steady.last = { timeMs: view().nowMs || clock.wallMs(), readAt: clock.now() };
  }

  /** The time at which a first retention begins. It starts at that of the log, and follows this clock without jumps. */
  steadyMs(): number {
    const { view, clock } = this.#options;
    this.beginSteadyTime();
    const { last } = this.#steady;
    if (last === undefined) return view().nowMs;
    const readAt = clock.now();
    const timeMs = followClock(last.timeMs, clock.wallMs(), readAt - last.readAt);
    this.#steady.last = { timeMs, readAt };
    return Math.floor(timeMs);
  }

  /** Whether the time of the log is far ahead of this clock, and cannot go back by itself. */
  isTimeStuck(wallMs: number): boolean {
    const { version, nowMs } = this.#options.view();
    return version < newestVersion && nowMs > wallMs + clockErrorMaxMs;
  }

  /** Lets the time of the log go back, unless a server has an older release. */
  mendTime(): Promise<void> {
    const { view, clock, logger } = this.#options;
    const repair = async (): Promise<void> => {
      const aheadMs = Math.round(view().nowMs - clock.wallMs());
      if (!(await this.#reachNewest())) return;
      await this.#upkeep({});
      logger.log('warn', 'chat.time-set-back', { aheadMs, hint: 'The clock of a server is or was wrong.' });
    };
    return (this.#repairing ??= repair().finally(() => (this.#repairing = undefined)));
  }

  /** Frees the space of deleted messages in a full chat. False: there is none to free. */
  freeSpace(): Promise<boolean> {
    const { view } = this.#options;
    const free = async (): Promise<boolean> => {
      if (view().deletedMessages === this.#deletedLeft || !(await this.#reachNewest())) return false;
      await this.#upkeep({ dropsDeleted: true });
      await this.forgetOld(true);
      this.#deletedLeft = view().deletedMessages;
      return true;
    };
    return (this.#freeing ??= free().finally(() => (this.#freeing = undefined)));
  }

  /** Deletes a room that nobody can enter any more, so that its name is free. */
  async freeName(wanted: string): Promise<void> {
    if (this.isAbandoned(wanted) && (await this.#reachNewest())) {
      await this.#propose({ case: 'purgeRoom', value: { room: wanted, ifAbandoned: true } });
    }
  }

  isAbandoned(wanted: string): boolean {
    const { view, clock } = this.#options;
    const asked = parseRoom(wanted);
    const room = asked?.type === 'room' ? view().room(asked.name) : undefined;
    return room !== undefined && view().isAbandoned(room, clock.wallMs());
  }

  /** Forgets all messages that are due, in several log entries if there are many. */
  async forgetOld(dropsDeleted = false): Promise<void> {
    const isDue = (view: ChatView): boolean => !view.retention.due(view.rooms(), view.nowMs, dropsDeleted).next().done;
    while (isDue(this.#options.view())) await this.#upkeep({ dropsDeleted });
  }

  async #round(): Promise<void> {
    const { log, view } = this.#options;
    const steadyMs = this.steadyMs(); // in each round, or it could save up for a jump
    if (log.serving && this.has(newestVersion)) await this.#deleteAbandoned(steadyMs);
    if (!log.serving || view().version < newestVersion) return;
    const sessionsEndMs = this.#sessionsEnd();
    if (view().retention.ages.size === 0 && sessionsEndMs === 0) return;
    await this.#upkeep({ elapsedMs: roundMs, sessionsEndMs });
    await this.forgetOld();
  }

  /** Deletes the private rooms without members whose last invitation has expired. */
  async #deleteAbandoned(nowMs: number): Promise<void> {
    const view = this.#options.view();
    const expired = [...view.invitations()].filter(({ expiresAtMs }) => expiresAtMs <= nowMs);
    for (const name of new Set(expired.map(({ room }) => room))) {
      const room = view.room(name);
      if (room !== undefined && view.isAbandoned(room, nowMs)) await this.freeName(name);
    }
  }

  /** The latest end of a session, if a clock that was ahead has made longer ones. Otherwise 0. */
  #sessionsEnd(): number {
    const { view, clock, sessionMs } = this.#options;
    const { checkedAt, wereTooLong } = this.#sessions;
    if (clock.now() < checkedAt + sessionsCheckMs) return 0;
    const endMs = Math.floor(clock.wallMs()) + sessionMs;
    const areTooLong = [...view().sessions()].some(({ expiresAtMs }) => expiresAtMs > endMs + clockErrorMaxMs);
    this.#sessions = { checkedAt: clock.now(), wereTooLong: areTooLong };
    return wereTooLong && areTooLong ? endMs : 0;
  }

  /** False: some servers do not run, or have an older release. */
  async #reachNewest(): Promise<boolean> {
    const { log, clock, logger } = this.#options;
    if (this.has(newestVersion)) return true;
    if (log.levels === undefined || clock.now() < this.#refusedAt + askAgainMs) return false;
    const refusal = await log.levels.raise(newestVersion);
    if (refusal === undefined) return true;
    this.#refusedAt = clock.now();
    logger.log('warn', 'chat.upkeep-failed', { problem: refusal.problem });
    return false;
  }

  #upkeep(value: Partial<ChangeOf<'upkeep'>>): Promise<void> {
    return this.#propose({ case: 'upkeep', value: { elapsedMs: 0, sessionsEndMs: 0, dropsDeleted: false, ...value } });
  }

  async #propose(change: Command['change']): Promise<void> {
    const { log, clock } = this.#options;
    const command = encodeShape(Command, { requestId: randomBytes(16), atMs: clock.wallMs(), change });
    await this.gate.propose(log, { command, intent: intentOf(change), caller: {} });
  }
}
