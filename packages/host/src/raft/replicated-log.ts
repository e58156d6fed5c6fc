import { GrpError, type Clock } from '@grp/core';
import { anySignal } from '@grp/core/compat';
import { retryUntil } from '@grp/core/edge';
import { summaryOf, withPosition } from '@grp/raft/internal';
import { raftError, type GroupLevel } from '@grp/raft/protocol';
import type { Impaired, Unready } from '../health/codes.ts';
import type { RoleStop } from '../network/ports.ts';
import { differenceWarning } from './group-reports.ts';
import type { HostedGroup } from './hosted-group.ts';

/** A request waits this long for a handover, which takes some milliseconds. */
const handoverWaitMs = 500;
const handoverPollMs = 10;
const overloadedRetryMs = 100;
const leaderCheckMs = 500;

/** After a change of the leader, the outcome is unknown after this time. Services that can repeat a command then do so. */
const responseTimeoutMsMax = 5_000;
/** A shorter command always ends after that time. Its rare copy costs less than watching the leader for each one. */
const watchedBytesMin = 1_024;

interface Asking {
  readonly signal?: AbortSignal;
  readonly timeoutMs?: number;
}

/** How a service proposes a command. */
export interface Proposing extends Asking {
  /** For a command with a request id: an index that was committed before its first attempt. */
  readonly position?: number | undefined;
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
    /**
     * For a service that checks its commands: checks one again that has waited for a handover. Undefined: it may be
     * proposed now. Otherwise, resolves with the refusal, or without one if it must be checked again.
     */
    readonly recheck?: (command: Uint8Array) => Promise<GrpError | undefined> | undefined;
  },
) {
  const { clock, leader, reads = 'lease', levels, recheck } = options;
  const proposeNow = (command: Uint8Array, how: Proposing): Promise<Uint8Array> => {
    const { signal: caller, position } = how;
    const timeoutMs = Math.max(0, how.timeoutMs ?? responseTimeoutMsMax);
    if (command.length < watchedBytesMin) {
      const wait = { timeoutMs: Math.min(timeoutMs, responseTimeoutMsMax) };
      return group.raft.propose(command, withPosition(wait, position));
    }
    return underOneLeader({ group, clock }, responseTimeoutMsMax, { timeoutMs, caller }, (wait) =>
      group.raft.propose(command, withPosition(wait, position)),
    );
  };
  const propose = (command: Uint8Array, how: Proposing, hasWaited: boolean): Promise<Uint8Array> =>
    (hasWaited ? recheck?.(command) : undefined)?.then((refusal) => {
      if (refusal !== undefined) throw refusal;
      return propose(command, how, true);
    }) ?? proposeNow(command, how);

  return {
    propose: (command: Uint8Array, how: Proposing): Promise<Uint8Array> =>
      acrossHandover(clock, how.signal, (waitedMs) => propose(command, how, waitedMs > 0)),
    readBarrier: ({ signal }: Asking): Promise<void> =>
      acrossHandover(clock, signal, () => group.server.read(() => undefined)),
    /** Whether this server's replica contains everything that is committed now: true on a leader with a lease. */
    isCurrent: (): boolean => reads === 'lease' && group.isLeased,
    leader,
    levels,
    /** The servers' addresses for clients of the service, the leader first. */
    servers: (): readonly string[] => group.clientAddresses(),
    /** The text by which clients recognize the group. */
    storeName: (): string => group.manager.storeName,
    get leading(): boolean {
      return group.serving && summaryOf(group.raft)?.role === 'leader';
    },
    get serving(): boolean {
      return group.serving && !group.consistency.check.isAside;
    },
  };
}

/**
 * One attempt at a command. It lasts beyond `attemptMs` while the leader stays. That leader still has the command, or
 * is receiving it, so a second copy would only wait behind the first one. `signal` ends the attempt at once, and `caller` only
 * after `attemptMs`.
 * @throws GrpError RAFT_OUTCOME_UNKNOWN, and what `propose` throws
 */
export function underOneLeader(
  { group, clock }: { readonly group: HostedGroup; readonly clock: Clock },
  attemptMs: number,
  { signal, timeoutMs = attemptMs, caller }: Asking & { readonly caller?: AbortSignal | undefined },
  propose: (wait: Asking) => Promise<Uint8Array>,
): Promise<Uint8Array> {
  const first = timeoutMs > attemptMs ? summaryOf(group.raft) : undefined;
  if (first?.leader === undefined) {
    return propose({ ...(signal && { signal }), timeoutMs: Math.min(timeoutMs, attemptMs) });
  }

  const over = new AbortController();
  const response = propose({
    signal: signal === undefined ? over.signal : anySignal([signal, over.signal]),
    timeoutMs,
  });
  const check = (): void => {
    const now = group.serving ? summaryOf(group.raft) : undefined;
    if (now?.term === first.term && now.leader === first.leader && caller?.aborted !== true) {
      cancel = clock.wakeAt(clock.now() + leaderCheckMs, check);
    } else over.abort(raftError('RAFT_OUTCOME_UNKNOWN'));
  };
  let cancel = clock.wakeAt(clock.now() + attemptMs, check);
  return response.finally(() => cancel());
}

/** Waits for the end of a handover. After other errors, the service or its client chooses the next server. */
function acrossHandover<Value>(
  clock: Clock,
  signal: AbortSignal | undefined,
  ask: (waitedMs: number) => Promise<Value>,
): Promise<Value> {
  const retriesAfter = (error: GrpError): boolean => {
    if (error.code === 'RAFT_OVERLOADED') throw overloaded(error);
    return error.code === 'RAFT_TRANSFERRING' && signal?.aborted !== true;
  };
  return retryUntil({ clock, timeoutMs: handoverWaitMs, backoffMs: handoverPollMs, retriesAfter }, ask);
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
