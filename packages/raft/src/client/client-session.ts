// The client's half of exactly-once commands (Ongaro 2014, §6.3). The servers' half is in state/sessions.ts.
//
// `RaftClient` opens a session with its first command. Each command carries the session's id and a sequence number. The
// servers store the response under that number, so a retransmitted command gets the stored response instead of being
// applied again. Each command also carries `acknowledged`, the lowest number that the client still waits for, which
// lets the servers discard the responses below it.
//
// The servers accept only a limited window of numbers above `acknowledged`. When the window is full, new commands wait
// in the client.
import { GrpError, type Clock, type Millis } from '@grp/core';
import { withResolvers, within } from '@grp/core/internal';
import { raftError } from '../errors.ts';
import { sessionLimits } from '../state/sessions.ts';
import type { Command, LogIndex } from '../protocol/types.ts';
import { tickMs } from './connection-health.ts';

/** The maximum number of requests that may wait for a connection or a sequence number. Further ones are refused. */
export const waitingMax = 65_536;

/** When the caller of a request stops waiting: at the deadline, or when the signal is aborted. */
export interface RequestTimeout {
  readonly deadline: Millis;
  readonly signal?: AbortSignal | undefined;
}

interface ClientSessionPorts {
  readonly clock: Clock;
  /** Opens a session and returns its id. */
  readonly open: (timeout: RequestTimeout) => Promise<LogIndex>;
  /**
   * Sends a command, and retries until it has a response or times out.
   * @throws GrpError RAFT_SESSION_REFUSED if the session has ended
   */
  readonly send: (command: Command, timeout: RequestTimeout, generation: number) => Promise<Uint8Array>;
  /** Creates the error for a command that timed out while the session was being opened. */
  readonly timedOut: () => GrpError;
  /** A counter that increases when the group is replaced, for example by a restore. That ends all its sessions. */
  readonly generation: () => number;
}

/** Sends commands in a client's session. Opens the session on first use, and opens a new one when it has expired. */
export class ClientSession {
  readonly #ports: ClientSessionPorts;
  #opening: Promise<CommandNumbers> | undefined;
  /** The resolved value of `#opening`. Once it is set, commands can skip the `await`. */
  #current: CommandNumbers | undefined;

  constructor(ports: ClientSessionPorts) {
    this.#ports = ports;
  }

  async propose(command: Uint8Array, timeout: RequestTimeout): Promise<Uint8Array> {
    for (;;) {
      const numbers = this.#current ?? (await this.#waitForSession(timeout));
      const sequence = numbers.draw() ?? (await numbers.drawLater(timeout, this.#ports.clock));
      const { session, acknowledged, generation } = numbers;
      try {
        return await this.#ports.send(
          { type: 'command', session, command, sequence, acknowledged },
          timeout,
          generation,
        );
      } catch (cause) {
        if (!(cause instanceof GrpError) || cause.context['reason'] !== 'session-expired') throw cause;
        // The servers have evicted the session, or the group was replaced. Retry in a new session, unless an earlier
        // attempt may have been applied: the new session could not recognize the command as a duplicate.
        if (this.#current === numbers) this.#current = this.#opening = undefined;
        if (cause.context['isUncertain'] === true) throw raftError('RAFT_OUTCOME_UNKNOWN', { cause });
      } finally {
        numbers.end(sequence);
      }
    }
  }

  /**
   * Waits until the session is open. Concurrent commands share one attempt to open it, but each has its own deadline
   * and signal. If the attempt finds no leader, the commands that have time left start another one.
   */
  async #waitForSession({ deadline, signal }: RequestTimeout): Promise<CommandNumbers> {
    const { clock, timedOut } = this.#ports;
    for (;;) {
      const opening = (this.#opening ??= this.#open(deadline));
      // Wait for at least one tick. A request that has been sent also times out only at the next tick.
      const timeoutMs = Math.max(tickMs, deadline - clock.now());
      try {
        this.#current = await within({ signal, timeoutMs }, { clock, timedOut }, () => opening);
        return this.#current;
      } catch (cause) {
        const isTemporary = cause instanceof GrpError && cause.code === 'RAFT_NO_LEADER';
        if (!isTemporary || signal?.aborted === true || clock.now() >= deadline) throw cause;
      }
    }
  }

  #open(deadline: Millis): Promise<CommandNumbers> {
    const { open, generation } = this.#ports;
    const opening = open({ deadline }).then((session) => new CommandNumbers(session, generation()));
    opening.catch(() => (this.#opening = undefined));
    return opening;
  }
}

/**
 * Hands out the sequence numbers of one session. Holds back a command whose number would be outside the servers'
 * window.
 */
class CommandNumbers {
  readonly session: LogIndex;
  /** The value of `ClientSessionPorts.generation` when the session was opened. */
  readonly generation: number;
  #last = 0;
  /** The numbers of the commands in flight. They are inserted in ascending order, so the first is the lowest. */
  readonly #open = new Set<number>();
  /** The callbacks of the commands that wait for a number, oldest first. */
  readonly #waiting = new Set<(sequence: number) => void>();

  constructor(session: LogIndex, generation: number) {
    this.session = session;
    this.generation = generation;
  }

  /** The lowest number that is still in flight, or the next number if none is. All commands below it have ended. */
  get acknowledged(): number {
    const [oldest = this.#last + 1] = this.#open;
    return oldest;
  }

  /** Takes the next number. Returns undefined if the window is full or earlier commands are waiting for a number. */
  draw(): number | undefined {
    return this.#waiting.size > 0 ? undefined : this.#next();
  }

  /**
   * Waits until the window has room, and then takes the next number.
   * @throws GrpError RAFT_OVERLOADED at the deadline, or if too many commands are waiting. Nothing was sent.
   */
  drawLater({ deadline, signal }: RequestTimeout, clock: Clock): Promise<number> {
    const { promise, resolve, reject } = withResolvers<number>();
    const stop = (cause: unknown): void => {
      this.#waiting.delete(resolve);
      reject(cause);
    };
    const refuse = (): void => stop(raftError('RAFT_OVERLOADED', { context: { id: 'the client' } }));
    const abort = (): void => stop(signal?.reason);
    if (this.#waiting.size < waitingMax) this.#waiting.add(resolve);
    else refuse();
    const cancel = clock.wakeAt(deadline, refuse);
    signal?.addEventListener('abort', abort, { once: true });
    return promise.finally(() => {
      cancel();
      signal?.removeEventListener('abort', abort);
    });
  }

  /**
   * Marks a command as ended, with or without a response, and passes any room in the window on to waiting commands.
   * Once the servers have seen a higher `acknowledged`, they refuse late copies of the command.
   */
  end(sequence: number): void {
    this.#open.delete(sequence);
    for (const take of this.#waiting) {
      const next = this.#next();
      if (next === undefined) return;
      this.#waiting.delete(take);
      take(next);
    }
  }

  #next(): number | undefined {
    if (this.#last + 1 >= this.acknowledged + sessionLimits.windowMax) return undefined;
    this.#open.add(++this.#last);
    return this.#last;
  }
}
