// Tracks and raises the format level of one Raft group on one server. The level is a number that says which features
// the log may contain. It is at least `levelMin`, rises when a newer feature is first used, and never falls. ADR 20
// explains the design, and rules.ts has the pure rules.
//
// The goal is that no entry reaches a release that cannot read it, either over the network or through a data directory
// that is opened after a downgrade. The level rises in these steps:
// 1. The leader asks all voters and learners for the newest level that they can read, and gives up unless all of them
//    can read the new level.
// 2. The leader "marks" its directory, by writing a file that makes older releases refuse to open it.
// 3. The leader tells each peer the new level, and the peer marks its own directory before it responds. Until then, the
//    `LevelGate` (gate.ts) holds back all Raft messages to that peer.
// 4. The leader proposes an entry that raises the level. Once that is applied, the new features may be used.
//
// A server therefore has two levels: `required`, which it enforces from step 2 or 3 on, and `current`, which its log
// has reached in step 4. Every server takes steps 2 and 3 for `levelMin` as soon as it opens its log. That needs no
// entry, so `current` may be lower, and the features up to `levelMin` may be used regardless.
//
// `ReplicaConsistency` owns this object, and inserts it in front of the state machine (`watch`) and the network
// (`join`).
import type { Cancel, Clock, Logger, Millis } from '@grp/core';
import { causeText, defined, problemOf } from '@grp/core/internal';
import type { RaftNetwork } from '../../network/network.ts';
import type { Raft } from '../../server/api.ts';
import { isFromMuteServer } from '../../network/peer-requests.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import { allServers } from '../../protocol/configurations.ts';
import type { ServerId } from '../../protocol/types.ts';
import { LevelGate } from './gate.ts';
import {
  levelEntry,
  levelInEntry,
  levelMin,
  refusalToRise,
  type LevelResponse,
  type LeveledState,
  type LevelFacts,
  type LevelQuestion,
  type LevelRefusal,
} from './rules.ts';

/** What a `GroupLevel` needs from its server. */
export interface GroupLevelPorts {
  /** `wireName` is the group's name in messages. Reading `raft` throws while the log is not open. */
  readonly group: () => { readonly name: string; readonly wireName: string; readonly raft: Raft };
  /** The group runs inside a user's program, so the `grp` command cannot change its servers (default false). */
  readonly isEmbedded?: boolean;
  /** The newest level that this release reads. */
  readonly newestLevel: number;
  /** The setting `formatLevelMax` (default: no limit). */
  readonly levelMax?: number;
  /** Undefined if the state machine does not use levels, in which case all its snapshots have level 1. */
  readonly state: LeveledState | undefined;
  /** The mark in this server's directory: see `levelMark` in `@grp/storage/node`. */
  readonly mark: { read(): number; write(level: number): void };
  /**
   * Sends a request to another server of the group. Resolves to undefined if no address is known for it.
   * @throws GrpError RAFT_PEER_SILENT
   */
  readonly ask: (
    id: ServerId,
    request: LevelQuestion & { readonly ask: 'server'; readonly group: string },
    timeoutMs: Millis,
  ) => Promise<(LevelFacts & { readonly id: ServerId | null }) | undefined>;
  readonly clock: Clock;
  readonly logger: Logger;
}

type Join = RaftNetwork['join'];

const responseTimeoutMs: Millis = 1_000;
/** How often to retry a mark that could not be written. */
const markRetryMs: Millis = 200;

const riseHint = 'The format level has risen. A downgrade now needs a release that reads it.';
const aboveHeldHint = 'The group has this format level already, and formatLevelMax cannot lower it.';

/**
 * The format level of one group on this server. The server adopts a level as soon as it learns of it from any source:
 * its own decision as leader, a peer's request, its log, or the mark in its directory.
 */
export class GroupLevel {
  readonly #ports: GroupLevelPorts;
  /** The level that this server enforces (`required`). While the log is open, it is at least `#applied`. */
  #level = levelMin;
  /**
   * The level that the applied entries have reached (`current`). It must begin at 1 and not at `levelMin`, because a
   * log can hold entries that raise it to a lower level, and every replica must pass these on to its state.
   */
  #applied = 1;
  /** The level that the directory is marked with, or 1 if it has no mark. */
  #marked = 1;
  /** Undefined while the log is not open. */
  #gate: LevelGate | undefined;
  /** The attempts to raise the level that are in progress, by target level. */
  readonly #raising = new Map<number, Promise<LevelRefusal | undefined>>();
  /** Whether Raft's messages to the peers are dropped: see `withoutPeers`. */
  #isMuted = false;
  #cancelRetry: Cancel = () => {};
  /** The reason for the last failure to write the mark. */
  #markProblem: string | undefined;

  constructor(ports: GroupLevelPorts) {
    this.#ports = ports;
  }

  /** The level that the log has reached. Commands of this level, or of `levelMin`, may be proposed. */
  get current(): number {
    return this.#applied;
  }

  /** The level that a release must read to run this server, or to get its messages. */
  get required(): number {
    return this.#level;
  }

  /**
   * What this server tells its peers about levels. With `formatLevelMax`, it "holds" the level by reporting that value
   * as the newest that it can read, which blocks any rise beyond it. It never reports less than the group's level,
   * which would shut it out: with `formatLevelMax: 5`, it reports 6.
   */
  get facts(): LevelFacts & { readonly formatLevel: number } {
    const { newestLevel, levelMax = Infinity } = this.#ports;
    const held = Math.max(levelMax, this.#level);
    return held < newestLevel ? { formatLevel: held, isLevelHeld: true } : { formatLevel: newestLevel };
  }

  /**
   * Raises the level with a log entry, provided that all servers can read it. Only the leader can do this.
   * @returns Undefined once the log has the level, or the reason why it cannot rise.
   * @throws GrpError as `Raft.propose`
   */
  async raise(level: number): Promise<LevelRefusal | undefined> {
    while (this.#applied < level) {
      const refusal = await this.#attempt(level);
      if (refusal !== undefined) return refusal;
    }
    return undefined;
  }

  /** Runs `work`, and meanwhile drops Raft's messages to the peers. Raft recovers from that as from any other loss. */
  async withoutPeers(work: () => Promise<void>): Promise<void> {
    this.#isMuted = true;
    try {
      await work();
    } finally {
      this.#isMuted = false;
    }
  }

  /**
   * Adopts a peer's level. Returns false if the directory could not be marked or the log is not open. This server must
   * then not receive entries of that level yet.
   *
   * A level that this release cannot read is ignored. The peer sees that in `facts`, and sends no entries.
   */
  follow(level: number): boolean {
    if (level === 1 || level > this.#ports.newestLevel) return true;
    return this.#gate !== undefined && this.#enforce(level, { isNew: true });
  }

  /** Wraps a state machine, so that this object learns of the entries and snapshots that raise the level. */
  watch(machine: StateMachine): StateMachine {
    const { state, newestLevel } = this.#ports;
    return {
      apply: (command, index) => {
        const level = levelInEntry(command) ?? 1;
        // Ignore a level above `newestLevel`. No leader sends that to this release, so a client has made it up.
        if (level > this.#applied && level <= newestLevel) {
          state?.raise(level);
          this.#noteApplied(level);
        }
        const response = machine.apply(command, index);
        // A command can raise the level of the state without an entry for that level, so check the state too.
        if (state !== undefined && state.level() > this.#applied) this.#noteApplied(state.level());
        return response;
      },
      snapshot: () => machine.snapshot(),
      restore: (piece, position) => {
        const restoring = machine.restore(piece, position);
        if (position.isLast) {
          // The snapshot has replaced the state, so derive the applied level anew from the snapshot alone.
          this.#applied = 1;
          this.#noteApplied(state?.level() ?? 1);
        }
        return restoring;
      },
      ...defined({ inPieces: machine.inPieces }),
      ...(machine.query && { query: machine.query.bind(machine) }),
    };
  }

  /**
   * Joins the network by calling `join`, and puts a `LevelGate` between Raft and the peers. Call this once the log is
   * open and its snapshot is restored.
   */
  join(options: Parameters<Join>[0], join: Join): ReturnType<Join> {
    const { mark, group, clock, logger } = this.#ports;
    const gate: LevelGate = new LevelGate({
      level: () => this.#level,
      ask: async (peer, level, timeoutMs) => (await this.#requestLevel(peer, { level }, timeoutMs)).reads,
      send: (to, message) => peers.send(to, message),
      onRefused: (peer, reads) => {
        const hint = 'This server has an older release, and gets no entries. Upgrade it.';
        logger.log('warn', 'raft.kept-out', { group: group().name, peer, reads, formatLevel: this.#level, hint });
      },
      clock,
    });
    this.#gate = gate;
    this.#marked = mark.read();
    this.#level = Math.max(levelMin, this.#marked, this.#applied);
    this.#logLevel({ isNew: false });
    this.#updateMark();

    const peers = join({
      ...options,
      receive: (from, message) => {
        if (!gate.isRefused(from)) options.receive(from, message);
      },
      connected: (peer) => {
        gate.connected(peer);
        options.connected(peer);
      },
      disconnected: (peer) => {
        gate.disconnected(peer);
        options.disconnected(peer);
      },
    });
    return {
      ...peers,
      send: (to, message) => {
        if (!this.#isMuted) gate.send(to, message);
      },
      close: () => {
        gate.close();
        peers.close();
        if (this.#gate === gate) this.#reset();
      },
    };
  }

  /** Concurrent calls for the same level share one attempt to raise it. */
  #attempt(level: number): Promise<LevelRefusal | undefined> {
    const raising = this.#raising.get(level) ?? this.#raise(level).finally(() => this.#raising.delete(level));
    this.#raising.set(level, raising);
    return raising;
  }

  /** Makes one attempt at steps 1 to 4 of the overview. `#enforce` performs steps 2 and 3. */
  async #raise(level: number): Promise<LevelRefusal | undefined> {
    const { raft } = this.#ports.group();
    const { role, id: self } = raft.status();
    // A follower also checks the peers, because its leader may be the server that is too old.
    const refusal = await this.#refusalOfPeers(level);
    if (refusal !== undefined) return refusal;
    if (role === 'leader' && !this.#enforce(level, { isNew: true })) {
      return { problem: this.#cannotWrite(self), isFinal: false };
    }
    // A follower proposes only to get the error that names the leader. It may have become the leader in the meantime,
    // and has not marked its directory, so it proposes level 1, which changes nothing.
    await raft.propose(levelEntry(role === 'leader' ? level : 1));
    return undefined;
  }

  /** Asks the other servers whether they can read `level`. Returns the reason if the level must not rise. */
  async #refusalOfPeers(level: number): Promise<LevelRefusal | undefined> {
    // If this server already enforces the level, the gate keeps older servers out and there is no need to ask.
    if (this.#level >= level) return undefined;
    const { raft, name } = this.#ports.group();
    const { id: self, configuration } = raft.status();
    const group = this.#ports.isEmbedded === true ? undefined : name;
    const { formatLevel, isLevelHeld: isHeld = false } = this.facts;
    if (isHeld && formatLevel < level) return refusalToRise(group, level, [{ id: self, reads: formatLevel, isHeld }]);

    const ids = new Set(allServers(configuration));
    ids.delete(self);
    const responses = await Promise.all([...ids].map((id) => this.#requestLevel(id, {}, responseTimeoutMs)));
    return refusalToRise(group, level, responses);
  }

  /** Asks a server for the newest level that it accepts. */
  async #requestLevel(id: ServerId, request: LevelQuestion, timeoutMs: Millis): Promise<LevelResponse> {
    const { ask, group } = this.#ports;
    try {
      const facts = await ask(id, { ask: 'server', group: group().wireName, ...request }, timeoutMs);
      if (facts?.id !== id) return { id, reads: undefined };
      return { id, reads: facts.formatLevel ?? 1, isHeld: facts.isLevelHeld === true };
    } catch (cause) {
      // A server that closes every request, such as one made with `createRaft`, knows nothing about levels.
      return { id, reads: isFromMuteServer(cause) ? 1 : undefined };
    }
  }

  /** Records that the log has reached `level`. Before `join`, enforcing it is left to that call. */
  #noteApplied(level: number): void {
    this.#applied = Math.max(this.#applied, level);
    if (this.#gate !== undefined) this.#enforce(level);
  }

  /**
   * Starts to enforce `level`, if it is higher than the present one: marks the directory and tells the peers. Returns
   * false if the directory could not be marked.
   *
   * `isNew` says that the level comes from a decision or from a peer, rather than from this server's own log or mark.
   * It only affects what is logged.
   */
  #enforce(level: number, { isNew = false } = {}): boolean {
    if (level <= this.#level) return this.#updateMark();

    this.#level = level;
    this.#logLevel({ isNew });
    const isMarked = this.#updateMark();
    this.#gate?.announce();
    return isMarked;
  }

  #logLevel({ isNew }: { readonly isNew: boolean }): void {
    const { group, logger, levelMax = Infinity } = this.#ports;
    const hint = this.#level > levelMax ? aboveHeldHint : isNew ? riseHint : undefined;
    const fields = { group: group().name, formatLevel: this.#level, ...defined({ hint }) };
    logger.log(hint === undefined ? 'info' : 'warn', 'raft.format-level', fields);
  }

  #cannotWrite(who: string): string {
    return `${who} cannot write to its data directory: ${this.#markProblem ?? 'its log says why'}`;
  }

  /** Marks the directory with the level. If that fails, returns false and tries again later. */
  #updateMark(): boolean {
    const { mark, group, clock, logger } = this.#ports;
    if (this.#marked >= this.#level) return true;
    this.#cancelRetry();
    try {
      mark.write(this.#level);
      this.#marked = this.#level;
      return true;
    } catch (cause) {
      if (this.#markProblem === undefined) {
        logger.log('warn', 'raft.level-not-marked', { group: group().name, problem: causeText(cause) });
      }
      this.#markProblem = problemOf(cause);
      this.#cancelRetry = clock.wakeAt(clock.now() + markRetryMs, () => void this.#updateMark());
      return false;
    }
  }

  /** Resets the levels when the log is closed, because the next log that is opened may be a different one. */
  #reset(): void {
    this.#cancelRetry();
    this.#gate = undefined;
    this.#level = levelMin;
    this.#applied = 1;
  }
}
