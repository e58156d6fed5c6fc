import { GrpError, sleep, type Clock } from '@grp/core';
import type { GroupLevel } from '@grp/raft/protocol';
import type { Impaired, RoleStop, Unready } from '../network/ports.ts';
import { differenceWarning } from './group-reports.ts';
import type { HostedGroup } from './hosted-group.ts';

/** A request waits this long for a handover, which takes some milliseconds. */
const handoverWaitMs = 500;
const handoverPollMs = 10;
const overloadedRetryMs = 100;

/** Then the outcome is unknown, and services that can repeat a command do so. */
const answerMsMax = 5_000;

interface Asking {
  readonly signal?: AbortSignal;
  readonly timeoutMs?: number;
}

/**
 * The log of a service, in a raft group. Translates raft's refusals into those that services expect.
 * @param options.leader returns the leader's address for clients of the service
 */
export function replicatedLog<Leader extends string>(
  group: HostedGroup,
  options: {
    readonly clock: Clock;
    readonly leader: () => Leader | undefined;
    /** `majority`: the leader's replica counts as current only after a majority has confirmed this. */
    readonly reads?: 'lease' | 'majority' | undefined;
    /** For a service with features above format level 1. */
    readonly levels?: GroupLevel | undefined;
  },
) {
  const { clock, leader, reads = 'lease', levels } = options;
  return {
    propose: (command: Uint8Array, { signal, timeoutMs = answerMsMax }: Asking): Promise<Uint8Array> =>
      patiently(clock, signal, () =>
        group.raft.propose(command, { timeoutMs: Math.max(0, Math.min(timeoutMs, answerMsMax)) }),
      ),
    readBarrier: ({ signal }: Asking): Promise<void> =>
      patiently(clock, signal, () => group.server.read(() => undefined)),
    /** Whether this server's replica contains everything that is committed now: true on a leader with a lease. */
    isCurrent: (): boolean => reads === 'lease' && group.isLeased,
    leader,
    levels,
    /** The servers' addresses for clients of the service, the leader first. */
    servers: (): readonly string[] => group.clientAddresses(),
    get leading(): boolean {
      return group.serving && group.raft.status().role === 'leader';
    },
    get serving(): boolean {
      return group.serving && !group.consistency.check.isAside;
    },
  };
}

/** Requests that succeed at once, which are most, need only one promise. */
function patiently<Value>(clock: Clock, signal: AbortSignal | undefined, ask: () => Promise<Value>): Promise<Value> {
  const deadline = clock.now() + handoverWaitMs;
  const again = async (cause: unknown): Promise<Value> => {
    if (!(cause instanceof GrpError)) throw cause;
    if (cause.code === 'RAFT_OVERLOADED') throw overloaded(cause);
    const isWorthIt = cause.code === 'RAFT_TRANSFERRING' && clock.now() < deadline && signal?.aborted !== true;
    if (!isWorthIt) throw cause;
    await sleep(clock, handoverPollMs, signal);
    return ask().catch(again);
  };
  try {
    return ask().catch(again);
  } catch (cause) {
    return Promise.reject(cause); // not started
  }
}

/** The error of a log that has too many commands, for services, which try again soon. */
export function overloaded(cause: GrpError): GrpError {
  const { code, message, kind, hint } = cause;
  return new GrpError({ code, message, kind, hint, context: { retryAfterMs: overloadedRetryMs }, cause });
}

/** The lifecycle and the findings of a role that is one raft group. */
export function lifecycleOf(group: HostedGroup) {
  return {
    start: (): Promise<void> => group.start(),
    stop: (how: RoleStop): Promise<void> => group.stop(how),
    started: (): boolean => group.hasStarted,
    notReady: (): Unready | undefined => group.notReady(),
    warning: (): Impaired | undefined => differenceWarning(group.consistency),
  };
}
