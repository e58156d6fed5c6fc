import { GrpError, type Clock, type Millis } from '@grp/core';
import { withResolvers } from '@grp/core/compat';
import { within } from '@grp/core/edge';
import { raftError } from '../errors.ts';
import { sessionLimits } from '../state/sessions.ts';
import type { Command, LogIndex } from '../protocol/types.ts';
import { tickMs } from './connection.ts';

/** Requests of a client that wait for a connection, or for a number in the session. More are refused. */
export const waitingMax = 65_536;

/** How long a request may take, and whether the caller still waits. */
export interface RequestTimeout {
  readonly deadline: Millis;
  readonly signal?: AbortSignal | undefined;
}

interface ClientSessionPorts {
  readonly clock: Clock;
  /** Opens a session and returns its id. */
  readonly open: (timeout: RequestTimeout) => Promise<LogIndex>;
  /** Sends a command until it has a response. @throws GrpError RAFT_SESSION_REFUSED if the session has ended */
  readonly send: (command: Command, timeout: RequestTimeout, generation: number) => Promise<Uint8Array>;
  /** The error of a command that has waited in vain for a session. */
  readonly timedOut: () => GrpError;
  /** Changes when the group is replaced, which ends its sessions. */
  readonly generation: () => number;
}

/** Keeps a client's session, so that each of its commands is executed once, however often it is sent. */
export class ClientSession {
  readonly #ports: ClientSessionPorts;
  #opening: Promise<CommandNumbers> | undefined;
  /** The result of `#opening`, so that commands need not wait for a promise. */
  #current: CommandNumbers | undefined;

  constructor(ports: ClientSessionPorts) {
    this.#ports = ports;
  }

  async propose(command: Uint8Array, timeout: RequestTimeout): Promise<Uint8Array> {
    for (;;) {
      const numbers = this.#current ?? (await this.#numbers(timeout));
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
        // The session was not used for a long time, or its group was replaced. A command that was not sent before is
        // sent in a new one.
        if (this.#current === numbers) this.#current = this.#opening = undefined;
        if (cause.context['isUncertain'] === true) throw raftError('RAFT_OUTCOME_UNKNOWN', { cause });
      } finally {
        numbers.end(sequence);
      }
    }
  }

  /**
   * The first commands wait for the same session, each with its own timeout and signal. If it cannot be opened, those
   * with time left try again.
   */
  async #numbers({ deadline, signal }: RequestTimeout): Promise<CommandNumbers> {
    const { clock, timedOut } = this.#ports;
    for (;;) {
      const opening = (this.#opening ??= this.#open(deadline));
      // At least one tick, as for a request that is sent.
      const timeoutMs = Math.max(tickMs, deadline - clock.now());
      try {
        return (this.#current = await within({ signal, timeoutMs }, { clock, timedOut }, () => opening));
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

/** Numbers the commands of one session, and holds back those that the servers would refuse because too many are open. */
class CommandNumbers {
  readonly session: LogIndex;
  readonly generation: number;
  #last = 0;
  /** In ascending order, as they were drawn. */
  readonly #open = new Set<number>();
  /** In the order in which they came. */
  readonly #waiting = new Set<(sequence: number) => void>();

  constructor(session: LogIndex, generation: number) {
    this.session = session;
    this.generation = generation;
  }

  /** All commands below this number have a response. */
  get acknowledged(): number {
    const [oldest = this.#last + 1] = this.#open;
    return oldest;
  }

  /** Undefined: too many commands are open, or others wait already. */
  draw(): number | undefined {
    return this.#waiting.size > 0 ? undefined : this.#next();
  }

  /** Waits until earlier commands have a response. @throws GrpError RAFT_OVERLOADED (nothing was done) */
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

  /** The caller no longer waits for the response. From now on, the servers refuse the command. */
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
