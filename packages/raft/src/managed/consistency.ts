// Raft keeps the logs of a group equal, but the replicas can still diverge if the servers run different code or the
// state machine is not deterministic. `ReplicaConsistency` combines the three mechanisms that guard against this:
// - The format level (level/group-level.ts) says which of grp's features the log may use. It rises only when every
//   server's release supports the new level.
// - The version (level/group-version.ts) does the same for the application's state machine.
// - The replica check (check/replica-check.ts) compares digests between servers and raises an alarm if they differ. A
//   server that differs from the majority is quarantined ("stands aside"): it serves no reads and does not lead.
//
// `ManagedServer` creates one instance for its server. All three mechanisms talk to peers through the `server` request
// of rpc.ts. See docs/adr/0020-format-levels.md and docs/adr/0026-replicas-check-each-other.md.
import type { GrpError, Millis } from '@grp/core';
import { reporterOf } from '@grp/core/internal';
import { ReplicaCheck } from './check/replica-check.ts';
import {
  differenceText,
  isCheckResponse,
  isCheckRequest,
  type Alarm,
  type CheckedState,
  type ReplicaDifference,
} from './check/rules.ts';
import { raftError } from '../errors.ts';
import { GroupLevel, type GroupLevelPorts } from './level/group-level.ts';
import { GroupVersion, type VersionedState } from './level/group-version.ts';
import type { LevelFacts, LevelQuestion, LeveledState } from './level/rules.ts';
import type { RaftNetwork } from '../network/network.ts';
import type { ReplicaGuard, GuardedServer } from '../server/api.ts';
import type { DiskState } from '../state/disk-state.ts';
import type { StateMachine } from '../state/state-machine.ts';
import type { ServerId } from '../protocol/types.ts';

/** The optional parts of a state machine that `ReplicaConsistency` uses. */
export interface ConsistentState {
  /**
   * Can refuse a client's command before it is proposed. It is ignored if `versioned` is set, which has its own check.
   */
  readonly admit?: ReplicaGuard['admit'];
  /** Needed if the state depends on the entries that raise the format level. */
  readonly leveled?: LeveledState | undefined;
  readonly versioned?: VersionedState | undefined;
  /** How replicas are compared. By default, the bytes of responses are compared. */
  readonly checked?: CheckedState | undefined;
  /** Set if the state is kept on disk across restarts. Otherwise, the state starts empty. */
  readonly onDisk?: DiskState | undefined;
}

interface ConsistencyPorts extends Omit<GroupLevelPorts, 'state'> {
  /** Persists the alarm, so that `check.resume` can restore it after a restart. Never rejects. */
  readonly saveAlarm: (alarm: Alarm) => Promise<void>;
  readonly onError?: ((error: GrpError) => void) | undefined;
}

type Join = RaftNetwork['join'];
/** The field of a request or response that carries the data of the replica check. */
type WithCheck = { readonly check?: unknown };

const responseTimeoutMs: Millis = 1_000;
const programHint =
  'Find out which replica is right, and correct the state machine. Then replace the other servers, or call server.clearAlarm(). If you have changed apply, deploy the change as a new version.';
const unversioned: VersionedState = { known: 1, current: () => 1, neededBy: () => 1 };

/**
 * Guards one server's replica against diverging from the others. It manages the group's format level and the version of
 * the state machine, and compares the replicas.
 */
export class ReplicaConsistency implements ReplicaGuard {
  readonly level: GroupLevel;
  readonly versions: GroupVersion;
  readonly check: ReplicaCheck;
  readonly admit: ReplicaGuard['admit'];
  readonly #ports: ConsistencyPorts;
  /** The newest version of the state machine that this server's code knows. */
  readonly #known: number;
  #server: GuardedServer | undefined;
  /** The difference that was last passed to `onError`, so that each is reported only once. */
  #reported: ReplicaDifference | undefined;
  /** How many of this server's snapshots have failed, and the cause of the last failure. */
  snapshotFailures: { readonly count: number; readonly cause?: unknown } = { count: 0 };

  constructor(ports: ConsistencyPorts, { leveled, versioned, admit, checked = {} }: ConsistentState) {
    const { group, clock, isEmbedded } = ports;
    const raft = () => group().raft;
    this.#ports = ports;
    this.#known = versioned?.known ?? 1;
    this.level = new GroupLevel({ ...ports, state: leveled });
    this.versions = new GroupVersion({
      state: versioned ?? unversioned,
      group: () => (isEmbedded === true ? undefined : group().name),
      raft,
      ask: (id, request) => this.#ask(id, request),
      clock,
    });
    this.admit = versioned ? (command) => this.versions.admit(command) : admit;
    this.check = new ReplicaCheck({
      state: checked,
      // States are compared only between servers with the same number here. The negative sign keeps digests that the
      // application calculates from being compared with the built-in ones.
      version: checked.hasOwnDigest === true ? -this.#known : this.#known,
      group: () => group().name,
      raft,
      ask: async (id, check) => {
        const facts = await this.#ask(id, { check });
        return facts && (isCheckResponse(facts.check) ? facts.check : 'unable');
      },
      onChange: () => this.#reportAlarm(),
      onFailure: (problem) => ports.logger.log('warn', 'raft.check-failed', { group: group().name, problem }),
      save: ports.saveAlarm,
      clock,
    });
  }

  /** An error that describes how the replicas differ, or undefined if no difference is known. */
  get problem(): GrpError | undefined {
    const { difference } = this.check;
    if (difference === undefined) return undefined;
    const context = { group: this.#ports.group().name, problem: differenceText(difference) };
    const hint = this.#ports.isEmbedded === true ? programHint : undefined;
    return raftError('RAFT_REPLICAS_DIFFER', { context, hint });
  }

  /** Wraps a state machine so that the format level and the replica check see what it applies and restores. */
  watch(machine: StateMachine): StateMachine {
    return this.check.watch(this.level.watch(machine));
  }

  onSnapshotFailed(cause: unknown): void {
    this.snapshotFailures = { count: this.snapshotFailures.count + 1, cause };
  }

  attach(server: GuardedServer): void {
    this.#server = server;
    if (this.check.difference !== undefined) this.#reportAlarm();
  }

  /**
   * Joins the network through `join` and starts the replica check. The server calls this once its log is open and its
   * snapshot is restored.
   */
  join(options: Parameters<Join>[0], join: Join): ReturnType<Join> {
    const peers = this.level.join(options, join);
    this.check.start();
    return {
      ...peers,
      close: () => {
        this.check.stop();
        peers.close();
      },
    };
  }

  /**
   * Handles a peer's `server` request, and returns the fields that this class adds to the response. Returns undefined
   * if this server could not yet record the peer's format level in its directory, and so must not receive its entries.
   */
  answer(request: LevelQuestion & WithCheck): (LevelFacts & WithCheck) | undefined {
    if (!this.level.follow(request.level ?? 1)) return undefined;
    this.versions.hear(request);
    const check = isCheckRequest(request.check) ? { check: this.check.answer(request.check) } : {};
    return { ...this.level.facts, ...(this.#known > 1 && { machineVersion: this.#known }), ...check };
  }

  /**
   * Sends a `server` request to a peer. Resolves with undefined if the peer does not respond or a different server
   * does.
   */
  async #ask(id: ServerId, request: LevelQuestion & WithCheck): Promise<(LevelFacts & WithCheck) | undefined> {
    const { ask, group } = this.#ports;
    const asked = ask(id, { ask: 'server', group: group().wireName, ...request }, responseTimeoutMs);
    const facts = await asked.catch(() => undefined);
    return facts?.id === id ? facts : undefined;
  }

  /** Starts or ends the quarantine, and logs and emits the current result of the replica check. */
  #reportAlarm(): void {
    const { logger, group, onError } = this.#ports;
    const { problem, check } = this;
    const { difference, isAside } = check;
    const isNews = difference !== this.#reported;
    this.#reported = difference;
    this.#server?.setQuarantine(isAside ? problem : undefined);
    if (difference === undefined || problem === undefined) {
      logger.log('info', 'raft.replicas-agree', { group: group().name });
      return this.#server?.emit({ type: 'agree' });
    }
    const fields = { group: group().name, problem: differenceText(difference), isAside, hint: problem.hint ?? '' };
    logger.log('error', 'raft.replicas-differ', fields);
    this.#server?.emit({ type: 'differ', difference, isAside });
    if (isNews) reporterOf({ onError })(problem);
  }
}
