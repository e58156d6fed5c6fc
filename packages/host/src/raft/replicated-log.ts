// Adapts a `HostedGroup` to the log interface that the services kv, chat and dfs are written against.
//
// Proposals go to this node's own server, which refuses them unless it leads. Reaching the leader is up to the service
// (see forwarding.ts) or its client. On top of that, this file does three things:
// - It waits out a leadership handover, which is brief, instead of failing the request (`acrossHandover`).
// - It limits how long a proposal may take, but gives a large command more time while the leader stays the same
//   (`underOneLeader`).
// - It adds a retry delay to the error of an overloaded log (`overloaded`).
import { GrpError, type Clock } from '@grp/core';
import { anySignal, retryUntil } from '@grp/core/internal';
import { summaryOf, withPosition, raftError } from '@grp/raft/internal';
import type { Impaired, Unready } from '../health/codes.ts';
import type { RoleStop } from '../network/ports.ts';
import { differenceWarning } from './group-reports.ts';
import type { HostedGroup } from './hosted-group.ts';

/** How long a request waits for a leadership handover to end. A handover normally takes a few milliseconds. */
const handoverWaitMs = 500;
const handoverPollMs = 10;
const overloadedRetryMs = 100;
const leaderCheckMs = 500;

/**
 * How long a proposal waits for its response before its outcome is reported as unknown, as happens after a change of
 * leader. A service that can safely retry the command then does so.
 */
const responseTimeoutMsMax = 5_000;
/**
 * Only commands of at least this size may outlast `responseTimeoutMsMax`. For smaller commands, an occasional needless
 * retry is cheaper than watching the leader during every proposal.
 */
const watchedBytesMin = 1_024;

interface Asking {
  readonly signal?: AbortSignal;
  readonly timeoutMs?: number;
}

/** The options of a proposal. */
export interface Proposing extends Asking {
  /**
   * For a command with a request id, a log index that was already committed before its first attempt. The leader uses
   * it to detect retries that are too old to be deduplicated.
   */
  readonly position?: number | undefined;
}

/**
 * Returns the log through which a service uses its Raft group.
 * @param options.leader returns the address at which the service's clients reach the leader
 */
export function replicatedLog<Leader extends string>(
  group: HostedGroup,
  options: {
    readonly clock: Clock;
    readonly leader: () => Leader | undefined;
    /**
     * With `lease` (the default), a leader that holds its lease treats its replica as current. With `majority`,
     * `isCurrent` is always false, so that the service has to use `readBarrier`.
     */
    readonly reads?: 'lease' | 'majority' | undefined;
    /**
     * For a service that validates commands before it proposes them. It is called for a command that has waited for a
     * handover, because the state may have changed meanwhile.
     *
     * Returns undefined if the command may be proposed now. Otherwise it returns a promise, which resolves with the
     * error that refuses the command, or with undefined to have `recheck` called again.
     */
    readonly recheck?: (command: Uint8Array) => Promise<GrpError | undefined> | undefined;
  },
) {
  const { clock, leader, reads = 'lease', recheck } = options;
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
  const propose = (command: Uint8Array, how: Proposing, waitedMs: number): Promise<Uint8Array> =>
    (waitedMs > 0 ? recheck?.(command) : undefined)?.then((refusal) => {
      if (refusal !== undefined) throw refusal;
      return propose(command, how, waitedMs);
    }) ?? proposeNow(command, how);

  return {
    propose: (command: Uint8Array, how: Proposing): Promise<Uint8Array> =>
      acrossHandover(clock, how.signal, (waitedMs) => propose(command, how, waitedMs)),
    /** Resolves when this server's replica includes everything that was committed before the call. */
    readBarrier: ({ signal }: Asking): Promise<void> =>
      acrossHandover(clock, signal, () => group.server.read(() => undefined)),
    /** Whether this server's replica is known to include everything committed so far, as on a leader with a lease. */
    isCurrent: (): boolean => reads === 'lease' && group.isLeased,
    leader,
    /** The servers' addresses for clients of the service, the leader first. */
    servers: (): readonly string[] => group.clientAddresses(),
    /** The group's id and lineage, by which clients tell it from other groups with the same name. */
    storeName: (): string => group.server.manager.storeName,
    get leading(): boolean {
      return group.serving && summaryOf(group.raft)?.role === 'leader';
    },
    get serving(): boolean {
      // `isAside` means that the server is quarantined, because its state differs from the majority's.
      return group.serving && !group.server.consistency.check.isAside;
    },
  };
}

/**
 * Makes one attempt at a command. The attempt may outlast `attemptMs`, up to `timeoutMs`, as long as the leader and the
 * term stay the same. That leader still has the command or is receiving it, so a retry would only queue behind it.
 *
 * Aborting `signal` ends the attempt immediately. Aborting `caller` only prevents it from continuing beyond
 * `attemptMs`.
 * @throws GrpError RAFT_OUTCOME_UNKNOWN, and whatever `propose` throws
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

  const giveUp = new AbortController();
  const response = propose({
    signal: signal === undefined ? giveUp.signal : anySignal([signal, giveUp.signal]),
    timeoutMs,
  });
  const check = (): void => {
    const now = group.serving ? summaryOf(group.raft) : undefined;
    if (now?.term === first.term && now.leader === first.leader && caller?.aborted !== true) {
      cancel = clock.wakeAt(clock.now() + leaderCheckMs, check);
    } else giveUp.abort(raftError('RAFT_OUTCOME_UNKNOWN'));
  };
  let cancel = clock.wakeAt(clock.now() + attemptMs, check);
  return response.finally(() => cancel());
}

/**
 * Calls `ask`, and retries it for up to `handoverWaitMs` while the leadership is being handed over. Other errors are
 * not retried, because the service or its client decides which server to try next.
 */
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

/** Copies a RAFT_OVERLOADED error and adds `retryAfterMs`, which tells a service to try again soon. */
export function overloaded(cause: GrpError): GrpError {
  const { code, message, kind, hint } = cause;
  return new GrpError({ code, message, kind, hint, context: { retryAfterMs: overloadedRetryMs }, cause });
}

/** The life cycle and health methods for a role that consists of a single Raft group. */
export function lifecycleOf(group: HostedGroup) {
  return {
    start: (): Promise<void> => group.start(),
    stop: (how: RoleStop): Promise<void> => group.stop(how),
    started: (): boolean => group.hasStarted,
    notReady: (): Unready | undefined => group.notReady(),
    warning: (): Impaired | undefined => differenceWarning(group.server.consistency),
  };
}
