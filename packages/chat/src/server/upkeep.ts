// The housekeeping that a chat server does on its own initiative. It discards ("forgets") messages that are older than
// their retention period, deletes abandoned private rooms, frees the space of deleted messages, and repairs the damage
// done by wrong clocks. Some of this runs in a round once a minute, and some when a request needs it. Each change is a
// command in the log, so that all replicas make it. `view()` returns this server's replica, which can be trusted only
// while `log.serving` is true, that is, while the server is not recovering.
//
// Three kinds of time are involved:
// - The wall clock of this server, which may be wrong or may jump.
// - The log's time (`view.nowMs`), which follows the timestamps of the commands. A single command from a wrong clock
//   moves it.
// - The "steady time" (`steadyMs`), which starts at the log's time and follows the wall clock at a limited speed. It is
//   used where a jump of the clock would otherwise destroy data: to clean up expired invitations and abandoned rooms,
//   and to start the "retention clock" when the first retention period is set. That clock is the part of the replicated
//   state against which the age of messages is measured (../retention.ts).
import { GrpError, type Cancel, type Clock, type Logger } from '@grp/core';
import { causeText, encodeShape } from '@grp/core/internal';
import { randomBytes } from 'node:crypto';
import { Command, type ChangeOf } from '../log-messages.ts';
import { parseRoom } from '../names.ts';
import type { ReplicatedLog } from '../ports.ts';
import { clockErrorMaxMs, followClock } from '../retention.ts';
import { usualVersion } from '../state.ts';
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
/** How often the server looks for sessions that expire too far in the future (see `#sessionsEnd`). */
const sessionsCheckMs = 3_600_000;

/** Proposes a server's housekeeping commands. */
export class Upkeep {
  /** The access check that all commands of this server go through. */
  readonly gate: Gate;
  readonly #options: UpkeepOptions;
  #cancel: Cancel | undefined;
  /** The run of `upgrade` that is in progress. Concurrent callers share it. */
  #upgrading: Promise<void> | undefined;
  /** The run of `freeSpace` that is in progress. Concurrent callers share it. */
  #freeing: Promise<boolean> | undefined;
  /** How many deleted messages the last `freeSpace` could not drop. It does not try again until the count changes. */
  #deletedLeft = 0;
  /** The time and the result of the last check in `#sessionsEnd`. */
  #lastSessionsCheck = { checkedAt: -Infinity, wereTooLong: false };
  /**
   * The last value of the steady time, and the monotonic time at which it was computed. The outer object lets the
   * instance that `through` returns share it.
   */
  #steady: { last?: { readonly timeMs: number; readonly readAt: number } } = {};

  constructor(options: UpkeepOptions, gate = new Gate(options.view)) {
    this.gate = gate;
    this.#options = options;
  }

  /** Returns an `Upkeep` for the same server that proposes to `log`. It shares the gate and the steady time. */
  through(log: ReplicatedLog): Upkeep {
    const other = new Upkeep({ ...this.#options, log }, this.gate);
    other.#steady = this.#steady;
    return other;
  }

  /** Runs a round of housekeeping every `roundMs`, until `close` is called. */
  start(): void {
    const { clock, logger } = this.#options;
    this.#cancel?.();
    const cancel = clock.wakeAt(clock.now() + roundMs, () => {
      void this.#round()
        .catch((cause: unknown) => {
          // Every server runs the round, but only the leader can propose, so these errors are expected.
          const isUsual = cause instanceof GrpError && ['conflict', 'no-quorum'].includes(cause.kind);
          if (!isUsual) logger.log('warn', 'chat.upkeep-failed', { problem: causeText(cause) });
        })
        // Schedule the next round, unless `close` or `start` was called during this one.
        .finally(() => this.#cancel === cancel && this.start());
    });
    this.#cancel = cancel;
  }

  close(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }

  /**
   * Initializes the steady time from the log's time, unless that has been done. Call this before each proposal, because
   * the log's time is no longer an independent reference once this server's clock has been written to it.
   */
  beginSteadyTime(): void {
    if (this.#steady.last !== undefined) return;
    const { log, view, clock } = this.#options;
    // The log's time is 0 until the first command has been applied.
    if (log.serving) this.#steady.last = { timeMs: view().nowMs || clock.wallMs(), readAt: clock.now() };
  }

  /** Returns the steady time in Unix ms. It moves towards the wall clock, but never backwards and never in a jump. */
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

  /**
   * Brings the state to `usualVersion` with an `upkeep` command, which every replica treats as the switch to that
   * version's rules. Call this before each proposal, and wait for the result. It is undefined if there is no need to
   * wait.
   *
   * A caller also waits if the replica has just applied the command, so that its proposal does not overtake those that
   * are still waiting.
   */
  upgrade(): Promise<void> | undefined {
    if (this.#options.view().version < usualVersion) {
      this.#upgrading ??= this.#proposeUpkeep({}).finally(() => (this.#upgrading = undefined));
    }
    return this.#upgrading;
  }

  /**
   * Makes room in a full chat by dropping the deleted messages at the start of each room. Resolves with false if it did
   * not try, because no messages were deleted since the last time.
   */
  freeSpace(): Promise<boolean> {
    const { view } = this.#options;
    const free = async (): Promise<boolean> => {
      if (view().deletedMessages === this.#deletedLeft) return false;
      await this.#proposeUpkeep({ dropsDeleted: true });
      await this.forgetOld({ dropsDeleted: true });
      this.#deletedLeft = view().deletedMessages;
      return true;
    };
    this.#freeing ??= free().finally(() => (this.#freeing = undefined));
    return this.#freeing;
  }

  /** Deletes the room if it is abandoned, so that its name can be used again. */
  async freeName(wanted: string): Promise<void> {
    if (this.isAbandoned(wanted)) {
      await this.#propose({ case: 'purgeRoom', value: { room: wanted, ifAbandoned: true } });
    }
  }

  /** Whether nobody can enter the room any more: it is private, and has neither members nor valid invitations. */
  isAbandoned(wanted: string): boolean {
    const { view, clock } = this.#options;
    const parsed = parseRoom(wanted);
    const room = parsed?.type === 'room' ? view().room(parsed.name) : undefined;
    return room !== undefined && view().isAbandoned(room, clock.wallMs());
  }

  /**
   * Discards all messages that are past their retention period, in several log entries if there are many. With
   * `dropsDeleted`, also discards the deleted messages at the start of each room.
   */
  async forgetOld({ dropsDeleted = false } = {}): Promise<void> {
    const isDue = (view: ChatView): boolean => !view.retention.due(view.rooms(), view.nowMs, dropsDeleted).next().done;
    while (isDue(this.#options.view())) await this.#proposeUpkeep({ dropsDeleted });
  }

  /** Deletes abandoned rooms, shortens sessions that last too long, and discards expired messages. */
  async #round(): Promise<void> {
    const { log, view } = this.#options;
    // Read the steady time in every round. The step that it may take grows with the time since the last reading, so
    // after a long gap it could jump.
    const steadyMs = this.steadyMs();
    if (log.serving) await this.#deleteAbandoned(steadyMs);

    if (!log.serving) return;
    const sessionsEndMs = this.#sessionsEnd();
    if (view().retention.ages.size === 0 && sessionsEndMs === 0) return;
    await this.#proposeUpkeep({ elapsedMs: roundMs, sessionsEndMs });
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

  /**
   * Detects sessions that last too long because they were opened by a clock that was ahead. Returns the time to which
   * they should be cut back, or 0 to leave them alone. Two consecutive checks must find such sessions, because it may
   * be this server's clock that is briefly behind.
   */
  #sessionsEnd(): number {
    const { view, clock, sessionMs } = this.#options;
    const { checkedAt, wereTooLong } = this.#lastSessionsCheck;
    if (clock.now() < checkedAt + sessionsCheckMs) return 0;
    const endMs = Math.floor(clock.wallMs()) + sessionMs;
    const areTooLong = [...view().sessions()].some(({ expiresAtMs }) => expiresAtMs > endMs + clockErrorMaxMs);
    this.#lastSessionsCheck = { checkedAt: clock.now(), wereTooLong: areTooLong };
    return wereTooLong && areTooLong ? endMs : 0;
  }

  /** Proposes an `upkeep` command, which discards a batch of expired messages. Its fields ask for more. */
  #proposeUpkeep(value: Partial<ChangeOf<'upkeep'>>): Promise<void> {
    return this.#propose({ case: 'upkeep', value: { elapsedMs: 0, sessionsEndMs: 0, dropsDeleted: false, ...value } });
  }

  async #propose(change: Command['change']): Promise<void> {
    const { log, clock } = this.#options;
    const command = encodeShape(Command, { requestId: randomBytes(16), atMs: clock.wallMs(), change });
    await this.gate.propose(log, { command, intent: intentOf(change), caller: {} });
  }
}
