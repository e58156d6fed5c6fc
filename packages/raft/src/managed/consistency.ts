import type { GrpError, Millis } from '@grp/core';
import { reporterOf } from '@grp/core/edge';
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
import { isFromMuteServer } from '../network/peer-requests.ts';
import type { DiskState } from '../state/disk-state.ts';
import type { StateMachine } from '../state/state-machine.ts';
import type { ServerId } from '../protocol/types.ts';

/** What a state machine offers besides commands and snapshots. */
export interface ConsistentState {
  /** Sees each command of a client before it is proposed. Not for a state with `versioned`, which has its own check. */
  readonly admit?: ReplicaGuard['admit'];
  /** For features above format level 1. */
  readonly leveled?: LeveledState | undefined;
  readonly versioned?: VersionedState | undefined;
  /** Default: the bytes of responses are compared, and a difference is a warning. */
  readonly checked?: CheckedState | undefined;
  /** Absent: the state starts empty. */
  readonly onDisk?: DiskState | undefined;
}

interface ConsistencyPorts extends Omit<GroupLevelPorts, 'state'> {
  /** Stores the alert for `check.resume`. Never rejects. */
  readonly saveAlarm: (alarm: Alarm) => Promise<void>;
  readonly onError?: ((error: GrpError) => void) | undefined;
}

type Join = RaftNetwork['join'];
/** The fields of a request or response between servers that belong to the comparison of replicas. */
type WithCheck = { readonly check?: unknown };

const responseTimeoutMs: Millis = 1_000;
const programHint =
  'Find out which replica is right, and correct the state machine. Then replace the other servers, or call server.clearAlarm().';
const unversioned: VersionedState = { known: 1, current: () => 1, neededBy: () => 1 };

/**
 * Keeps the replicas of one group equal, on one server of a host or of `openRaft`: by the format level, by the version of
 * the state machine, and by comparing them. All three use the same request between servers.
 */
export class ReplicaConsistency implements ReplicaGuard {
  readonly level: GroupLevel;
  readonly versions: GroupVersion;
  readonly check: ReplicaCheck;
  /** Whether a server that differs from the majority is quarantined. */
  readonly isStrict: boolean;
  readonly admit: ReplicaGuard['admit'];
  readonly #ports: ConsistencyPorts;
  readonly #known: number;
  #server: GuardedServer | undefined;
  #reported: ReplicaDifference | undefined;
  /** How many snapshots of this server have failed, and why the last one has. */
  snapshotFailures: { readonly count: number; readonly cause?: unknown } = { count: 0 };

  constructor(ports: ConsistencyPorts, { leveled, versioned, admit, checked = { isStrict: false } }: ConsistentState) {
    const { group, clock, isEmbedded } = ports;
    const raft = () => group().raft;
    this.#ports = ports;
    this.#known = versioned?.known ?? 1;
    this.isStrict = checked.isStrict;
    this.level = new GroupLevel({ ...ports, state: leveled });
    this.versions = new GroupVersion({
      state: versioned ?? unversioned,
      level: this.level,
      group: () => (isEmbedded === true ? undefined : group().name),
      raft,
      ask: (id, request) => this.#ask(id, request),
      clock,
    });
    this.admit = versioned ? (command) => this.versions.admit(command) : admit;
    this.check = new ReplicaCheck({
      state: checked,
      version: checked.hasOwnDigest === true ? -this.#known : this.#known,
      level: this.level,
      group: () => group().name,
      raft,
      ask: async (id, check) => {
        const facts = await this.#ask(id, { check });
        return facts && (isCheckResponse(facts.check) ? facts.check : 'unable');
      },
      onChange: () => this.#changed(),
      save: ports.saveAlarm,
      clock,
    });
  }

  /** Says how the replicas differ; undefined: they are not known to. */
  get problem(): GrpError | undefined {
    const { difference } = this.check;
    if (difference === undefined) return undefined;
    const context = { group: this.#ports.group().name, problem: differenceText(difference) };
    const hint = this.#ports.isEmbedded === true ? programHint : undefined;
    return raftError('RAFT_REPLICAS_DIFFER', { context, hint });
  }

  /** Returns the state machine for the log. */
  watch(machine: StateMachine): StateMachine {
    return this.check.watch(this.level.watch(machine));
  }

  onSnapshotFailed(cause: unknown): void {
    this.snapshotFailures = { count: this.snapshotFailures.count + 1, cause };
  }

  attach(server: GuardedServer): void {
    this.#server = server;
    if (this.check.difference !== undefined) this.#changed();
  }

  /** Joins the network with `join`, when the log is open and its snapshot is restored. */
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

  /** Acts on a peer's request, and returns its part of the response. Undefined: as false of `GroupLevel.hear`. */
  answer(request: LevelQuestion & WithCheck): (LevelFacts & WithCheck) | undefined {
    if (!this.level.hear(request)) return undefined;
    this.versions.hear(request);
    const check = isCheckRequest(request.check) ? { check: this.check.answer(request.check) } : {};
    return { ...this.level.facts, ...(this.#known > 1 && { machineVersion: this.#known }), ...check };
  }

  async #ask(id: ServerId, request: LevelQuestion & WithCheck): Promise<(LevelFacts & WithCheck) | undefined> {
    const { ask, group } = this.#ports;
    try {
      const facts = await ask(id, { ask: 'server', group: group().wireName, ...request }, responseTimeoutMs);
      return facts?.id === id ? facts : undefined;
    } catch (cause) {
      // The oldest release closes the stream without a response; so does a starting server.
      return isFromMuteServer(cause) && request.check === undefined ? {} : undefined;
    }
  }

  #changed(): void {
    const { logger, group, onError } = this.#ports;
    const { problem, check } = this;
    const { difference, isAside } = check;
    const isNews = difference !== this.#reported;
    this.#reported = difference;
    this.#server?.standAside(isAside ? problem : undefined);
    if (difference === undefined || problem === undefined) {
      logger.log('info', 'raft.replicas-agree', { group: group().name });
      return this.#server?.emit({ type: 'agree' });
    }
    const fields = { group: group().name, problem: differenceText(difference), isAside, hint: problem.hint ?? '' };
    logger.log(this.isStrict ? 'error' : 'warn', 'raft.replicas-differ', fields);
    this.#server?.emit({ type: 'differ', difference, isAside });
    if (isNews) reporterOf({ onError })(problem);
  }
}
