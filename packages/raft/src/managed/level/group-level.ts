import { causeText, defined, problemOf, sleep, type Cancel, type Clock, type Logger, type Millis } from '@grp/core';
import { newestLevel } from '@grp/storage';
import type { RaftNetwork } from '../../network/network.ts';
import type { Raft } from '../../server/api.ts';
import { isFromMuteServer } from '../../network/peer-requests.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import { allServers } from '../../protocol/configurations.ts';
import type { Message } from '../../protocol/messages.ts';
import type { ServerId } from '../../protocol/types.ts';
import { statusOf } from '../status.ts';
import { LevelGate } from './gate.ts';
import {
  levelEntry,
  levelInEntry,
  levelReadBy,
  markFor,
  refusalToRise,
  type LevelResponse,
  type LeveledState,
  type LevelFacts,
  type LevelQuestion,
  type LevelRefusal,
} from './rules.ts';

/** What a level needs of its server. */
export interface GroupLevelPorts {
  readonly group: () => { readonly name: string; readonly wireName: string; readonly raft: Raft };
  /** A program runs the group, so the command `grp` cannot change its servers (default false). */
  readonly isEmbedded?: boolean;
  /** The first voters of the group, if this server was one of them. */
  readonly founders?: () => readonly ServerId[];
  /** Whether the group has had this level since its founding, or since before this server has joined (default false). */
  readonly isFirstLevel?: (level: number) => boolean;
  /** The setting `formatLevelMax` (default: no limit). */
  readonly levelMax?: number;
  /** The state is a database, so even its first snapshot needs a level (default false). */
  readonly isDatabase?: boolean;
  /** Undefined: all snapshots have level 1. */
  readonly state: LeveledState | undefined;
  /** `levelMark` of `@grp/storage/node`. */
  readonly mark: { read(): number; write(level: number): void; remove(): void };
  /** Undefined: the server has no address. @throws GrpError RAFT_PEER_SILENT */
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
/** How often a directory is looked at whose mark is missing, or waits for a snapshot. */
const checkIntervalMs: Millis = 200;
/** A snapshot that has not ended by now may have failed, so another one is requested. */
const snapshotMs: Millis = 60_000;
/** How long `obtain` waits for a leader that raises the level. */
const obtainMs: Millis = 5_000;

const riseHint = 'The format level has risen. A downgrade now needs a release that reads it.';
const aboveHeldHint = 'The group has this format level already, and formatLevelMax cannot lower it.';

/**
 * The format level of one group on this server.
 *
 * A server takes a level over from the first of: its founding, its leader's decision, a peer's request, its log, its directory. From
 * then on, it sends raft's messages only to peers that read this level and have marked their directories. So no entry of a
 * level reaches an older release, or a directory that an older release would open.
 */
export class GroupLevel {
  readonly #ports: GroupLevelPorts;
  // applied ≤ level
  #level = 1;
  #applied = 1;
  /** The log has an entry that raises the level, which may not be applied yet. */
  #hasLevelEntry = false;
  /** The mark in the directory; 1: there is none. */
  #marked = 1;
  /** The level of the state, and from which index on snapshots have it. */
  #state = { level: 1, since: 0 };
  /** The level of the snapshot in the directory, as far as it is known. */
  #snapshotLevel = 1;
  #snapshotAt: Millis = -Infinity;
  /** Undefined: the log is not open. */
  #gate: LevelGate | undefined;
  readonly #raising = new Map<number, Promise<LevelRefusal | undefined>>();
  #cancelCheck: Cancel = () => {};
  /** Why the mark could not be written the last time. */
  #markProblem: string | undefined;
  /** The last snapshot has failed, because it needs this level. `snapshotIndex` is that of the one before. */
  #blocked: { readonly level: number; readonly problem: string; readonly snapshotIndex: number } | undefined;

  constructor(ports: GroupLevelPorts) {
    this.#ports = ports;
  }

  /** The level that the log has reached. Commands of this level may be proposed. */
  get current(): number {
    return this.#applied;
  }

  /** The level that a release must read to run this server, or to get its messages. */
  get required(): number {
    return this.#level;
  }

  /**
   * What this server reports about levels. A held level stops each rise, because a rise needs the consent of all servers.
   * It never shuts this server out: with `formatLevelMax: 5` in a group at level 6, it reports 6.
   */
  get facts(): LevelFacts & { readonly formatLevel: number } {
    const held = Math.max(this.#ports.levelMax ?? Infinity, this.#level);
    return held < newestLevel ? { formatLevel: held, isLevelHeld: true } : { formatLevel: newestLevel };
  }

  /**
   * Raises the level by a log entry, if all servers read it. Calls at the same time share one attempt.
   * @returns undefined: the log has the level
   * @throws GrpError as `Raft.propose`; Error if the directory cannot be marked
   */
  async raise(level: number): Promise<LevelRefusal | undefined> {
    while (this.#applied < level) {
      const raising = this.#raising.get(level) ?? this.#raise(level).finally(() => this.#raising.delete(level));
      this.#raising.set(level, raising);
      const refusal = await raising;
      if (refusal !== undefined) return refusal;
    }
    return undefined;
  }

  /**
   * Like `raise`, but on any server: a follower asks its leader.
   * @returns undefined: the log has the level, and the directory has its mark
   */
  async obtain(level: number): Promise<LevelRefusal | undefined> {
    const { clock, group } = this.#ports;
    const deadline = clock.now() + obtainMs;
    let problem = `no leader has raised the format level to ${level}`;
    while (this.#applied < level && this.#gate !== undefined && clock.now() < deadline) {
      try {
        const { role, leader } = group().raft.status();
        const refusal = await (role === 'leader' ? this.raise(level) : this.#refusalOfPeers(level));
        if (refusal !== undefined) return refusal;
        if (role !== 'leader' && leader !== undefined) {
          await this.#requestLevel(leader, { wantedLevel: level }, responseTimeoutMs);
        }
      } catch (cause) {
        problem = causeText(cause); // the server is starting, or the leader has changed
      }
      if (this.#applied < level) await sleep(clock, checkIntervalMs);
    }
    if (this.#applied < level) return { problem, isFinal: false };
    return this.follow(level) ? undefined : { problem: this.#cannotWrite('this server'), isFinal: false };
  }

  /** Records that a snapshot has failed, because the group cannot rise to this level. */
  blockSnapshot(level: number, problem: string): void {
    this.#blocked = { level, problem, snapshotIndex: this.#snapshotIndex };
  }

  /** Why the level blocks snapshots; undefined: it does not. It stays during a retry, because each gap resets an alert. */
  get snapshotProblem(): string | undefined {
    if (this.#blocked === undefined) return undefined;
    const { level, problem, snapshotIndex } = this.#blocked;
    return level > this.#applied && snapshotIndex === this.#snapshotIndex ? problem : undefined;
  }

  get #snapshotIndex(): number {
    return statusOf(() => this.#ports.group().raft)?.snapshotIndex ?? 0;
  }

  /** Acts on the request of a peer. False: as `follow`. */
  hear({ level = 1, wantedLevel = 1 }: LevelQuestion): boolean {
    // The peer finds out by itself if the level does not rise.
    if (wantedLevel <= newestLevel) this.raise(wantedLevel).catch(() => {});
    return this.follow(level);
  }

  /** Takes over the level of a peer, or of the founding. False: this server must not get its entries yet, because the directory has no mark. */
  follow(level: number): boolean {
    if (level === 1 || level > newestLevel) return true;
    return this.#gate !== undefined && this.#reach(level, true);
  }

  /** Returns the state machine for the log. It tells this object about entries and snapshots of a higher level. */
  watch(machine: StateMachine): StateMachine {
    const { state } = this.#ports;
    return {
      apply: (command, index) => {
        const level = levelInEntry(command) ?? 1;
        // No leader sends a level that this release cannot read, so a client has made up such a command.
        if (level > this.#applied && level <= newestLevel) {
          state?.raise(level);
          this.#apply(level);
        }
        const response = machine.apply(command, index);
        // The last release before 0.1.0 uses features without raising the level.
        if (state !== undefined && state.level() > this.#state.level) this.#noteState(state.level(), index);
        return response;
      },
      snapshot: () => machine.snapshot(),
      restore: (piece, position) => {
        const restoring = machine.restore(piece, position);
        if (position.isLast) {
          this.#snapshotLevel = state?.level() ?? 1;
          this.#applied = 1;
          this.#noteState(this.#snapshotLevel, 0);
        }
        return restoring;
      },
      ...defined({ inPieces: machine.inPieces }),
      ...(machine.query && { query: machine.query.bind(machine) }),
    };
  }

  /** Joins the network with `join`, when the log is open and its snapshot is restored. */
  join(options: Parameters<Join>[0], join: Join): ReturnType<Join> {
    const { mark, group, clock, logger } = this.#ports;
    /** The peers that pass the gate only as plain servers. */
    const plain = new Set<ServerId>();
    const gate: LevelGate = new LevelGate({
      level: () => this.#level,
      ask: async (peer, level, timeoutMs) => {
        const { reads } = await this.#requestLevel(peer, { level }, timeoutMs);
        if (reads !== 1 || !this.#admitsPlainServers) return reads;
        plain.add(peer);
        return level;
      },
      send: (to, message) => {
        if (plain.has(to)) this.#hasLevelEntry ||= raisesLevel(message);
        // The exception has ended, so the gate asks this peer again, as on a new connection.
        if (!this.#admitsPlainServers && plain.delete(to)) gate.connected(to);
        else peers.send(to, message);
      },
      onRefused: (peer, reads) => {
        const hint = 'This server has an older release, and gets no entries. Upgrade it.';
        logger.log('warn', 'raft.kept-out', { group: group().name, peer, reads, formatLevel: this.#level, hint });
      },
      clock,
    });
    this.#gate = gate;
    this.#marked = mark.read();
    this.#reach(Math.max(this.#marked, this.#applied));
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
        plain.delete(peer);
        gate.disconnected(peer);
        options.disconnected(peer);
      },
    });
    return {
      ...peers,
      send: (to, message) => gate.send(to, message),
      close: () => {
        gate.close();
        peers.close();
        if (this.#gate === gate) this.#forget();
      },
    };
  }

  async #raise(level: number): Promise<LevelRefusal | undefined> {
    const { raft } = this.#ports.group();
    const { role, id: self } = raft.status();
    // A follower asks, too, because its leader may be the older server.
    const refusal = await this.#refusalOfPeers(level);
    if (refusal !== undefined) return refusal;
    if (role === 'leader' && !this.#reach(level, true)) return { problem: this.#cannotWrite(self), isFinal: false };
    // A follower's proposal fails with the name of the leader. If it has just become the leader, level 1 changes nothing.
    await raft.propose(levelEntry(role === 'leader' ? level : 1));
    return undefined;
  }

  /**
   * Whether servers of `createRaft`, which know no levels, may take part: the group of a program has begun at its first
   * level, but has used nothing above level 1. While it has one of them, it uses nothing more.
   */
  get #admitsPlainServers(): boolean {
    return this.#ports.isEmbedded === true && this.#applied === 1 && !this.#hasLevelEntry;
  }

  async #refusalOfPeers(level: number): Promise<LevelRefusal | undefined> {
    const hasAgreed = this.#level >= level;
    if (hasAgreed && !this.#admitsPlainServers) return undefined;
    const { raft, name } = this.#ports.group();
    const { id: self, configuration } = raft.status();
    const group = this.#ports.isEmbedded === true ? undefined : name;
    const { formatLevel, isLevelHeld: isHeld = false } = this.facts;
    if (isHeld && formatLevel < level) return refusalToRise(group, level, [{ id: self, reads: formatLevel, isHeld }]);

    const ids = new Set(allServers(configuration));
    ids.delete(self);
    const all = await Promise.all([...ids].map((id) => this.#requestLevel(id, {}, responseTimeoutMs)));

    // The founders are known to read the first level. Any other silent server may be a plain one, which has no database.
    const known = (hasAgreed && (this.#ports.isDatabase === true ? [...ids] : this.#ports.founders?.())) || [];
    const responses = all.filter(({ id, reads }) => reads !== undefined || !known.includes(id));
    return refusalToRise(group, level, responses);
  }

  /** Asks a server for the newest level that it accepts. */
  async #requestLevel(id: ServerId, request: LevelQuestion, timeoutMs: Millis): Promise<LevelResponse> {
    const { ask, group } = this.#ports;
    try {
      const facts = await ask(id, { ask: 'server', group: group().wireName, ...request }, timeoutMs);
      return { id, reads: facts?.id === id ? levelReadBy(facts) : undefined, isHeld: facts?.isLevelHeld === true };
    } catch (cause) {
      return { id, reads: isFromMuteServer(cause) ? 1 : undefined }; // the oldest release does not respond to requests
    }
  }

  #noteState(level: number, since: number): void {
    this.#state = { level, since };
    this.#snapshotAt = -Infinity;
    this.#apply(level);
  }

  #apply(level: number): void {
    this.#applied = Math.max(this.#applied, level);
    if (this.#gate !== undefined) this.#reach(level);
  }

  /**
   * False: the directory could not be marked.
   * @param isNew the level comes from a decision or a peer, not from this server's own directory
   */
  #reach(level: number, isNew = false): boolean {
    const { group, logger, levelMax = Infinity } = this.#ports;
    if (level <= this.#level) return this.#keepMark();

    this.#level = level;
    const isRise = isNew && this.#ports.isFirstLevel?.(level) !== true;
    const hint = level > levelMax ? aboveHeldHint : isRise ? riseHint : undefined;
    const fields = { group: group().name, formatLevel: level, ...defined({ hint }) };
    logger.log(hint === undefined ? 'info' : 'warn', 'raft.format-level', fields);

    const isMarked = this.#keepMark();
    this.#gate?.announce();
    return isMarked;
  }

  #cannotWrite(who: string): string {
    return `${who} cannot write to its data directory: ${this.#markProblem ?? 'its log says why'}`;
  }

  /** Writes or removes the mark, and checks again as long as this may change. False: the disk has refused. */
  #keepMark(): boolean {
    const { mark, group, clock, logger } = this.#ports;
    const wanted = markFor(this.#level, this.#snapshotLevel);
    try {
      if (wanted > this.#marked) mark.write(wanted);
      else if (wanted < this.#marked) mark.remove();
      this.#marked = wanted;
    } catch (cause) {
      if (this.#markProblem === undefined) {
        logger.log('warn', 'raft.level-not-marked', { group: group().name, problem: causeText(cause) });
      }
      this.#markProblem = problemOf(cause);
    }
    this.#cancelCheck();
    if (this.#marked !== markFor(this.#level, this.#state.level) || this.#marked !== wanted) {
      this.#cancelCheck = clock.wakeAt(clock.now() + checkIntervalMs, () => this.#check());
    }
    return this.#marked >= wanted;
  }

  /** Has a snapshot taken that can replace the mark. */
  #check(): void {
    const { group, clock } = this.#ports;
    try {
      const { raft } = group();
      if (raft.status().snapshotIndex >= this.#state.since) this.#snapshotLevel = this.#state.level;
      else if (clock.now() >= this.#snapshotAt + snapshotMs) {
        this.#snapshotAt = clock.now();
        raft.snapshot();
      }
    } catch {
      // The server is starting or stopping.
    }
    this.#keepMark();
  }

  /** The log is closed. The next one that is opened may be another. */
  #forget(): void {
    this.#cancelCheck();
    this.#gate = undefined;
    this.#level = 1;
    this.#applied = 1;
    this.#hasLevelEntry = false;
    this.#blocked = undefined;
    this.#state = { level: 1, since: 0 };
    this.#snapshotLevel = 1;
  }
}

function raisesLevel(message: Message): boolean {
  if (message.type !== 'append-request') return false;
  return message.entries.some(({ payload }) => payload.type === 'command' && (levelInEntry(payload.command) ?? 1) > 1);
}
