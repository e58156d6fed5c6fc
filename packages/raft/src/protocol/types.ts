// The basic data types of Raft. A bare section number refers to the Raft paper. "Ongaro 2014" is the dissertation.
import type { ServerId } from '@grp/core/internal';

export type { ServerId };
/** The number of an election term. It never decreases, and is 0 before the first election. */
export type Term = number;
/** The index of an entry in the log. The first entry has index 1. */
export type LogIndex = number;

/** The content of an entry. */
export type Payload =
  | { readonly type: 'no-op' }
  | { readonly type: 'configuration'; readonly configuration: Configuration }
  /** Opens a client session; the entry's own index becomes the session's id. */
  | { readonly type: 'register' }
  | Command;

/** One command of a client to the state machine (Ongaro 2014, §6.3). */
export interface Command {
  readonly type: 'command';
  /**
   * The id of the client's session, or 0 for none. Without a session, a command that is proposed twice is applied
   * twice.
   */
  readonly session: LogIndex;
  /** The command's sequence number within its session, starting at 1. */
  readonly sequence: number;
  /** The client has received the responses to all commands with a lower sequence number than this. */
  readonly acknowledged: number;
  readonly command: Uint8Array;
}

/** One entry of the log. */
export interface Entry {
  readonly index: LogIndex;
  readonly term: Term;
  readonly payload: Payload;
}

/** The position of an entry. Logs are compared by their last positions (§5.4.1). */
export interface LogPosition {
  readonly index: LogIndex;
  readonly term: Term;
}

/** Compares two logs by their last positions. The result is negative if `a` is less up to date than `b`. */
export function comparePositions(a: LogPosition, b: LogPosition): number {
  return a.term - b.term || a.index - b.index;
}

/** The data that must survive a crash in addition to the log. */
export interface HardState {
  readonly term: Term;
  /** The candidate for which this server voted in this term. */
  readonly vote: ServerId | undefined;
}

/** The servers of a group. A configuration is in force as soon as it is in the log (§6). */
export interface Configuration {
  readonly voters: readonly ServerId[];
  /** During a joint change, the old voters. Decisions then need a majority of them as well. Otherwise empty. */
  readonly outgoing: readonly ServerId[];
  /** Servers that receive the log but do not vote. */
  readonly learners: readonly ServerId[];
  /** The known addresses of servers. */
  readonly addresses: Readonly<Record<string, string>>;
}

/** A snapshot that replaces all entries up to `index`. */
export interface SnapshotInfo extends LogPosition {
  /** Distinguishes two snapshots of the same entries, so that their chunks are never mixed. */
  readonly id: string;
  readonly configuration: Configuration;
  readonly sizeBytes: number;
}

/** The role of a server (Raft §5.1; pre-candidate: Ongaro 2014, §9.6). */
export type RoleName = 'follower' | 'pre-candidate' | 'candidate' | 'leader';

/** Rough size of an entry in memory and on the wire, in bytes. */
export function entryBytes({ payload }: Entry): number {
  if (payload.type === 'command') return 40 + payload.command.length;
  if (payload.type !== 'configuration') return 40;
  const { voters, outgoing, learners } = payload.configuration;
  return 40 + 64 * (voters.length + outgoing.length + learners.length);
}

/**
 * The content of a snapshot, which is read piece by piece while later commands are applied. Keep the pieces at about
 * 64 KiB, so that producing one doesn't block the event loop for long.
 */
export type SnapshotPieces = Iterable<Uint8Array> | AsyncIterable<Uint8Array>;
