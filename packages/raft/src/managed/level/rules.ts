// The pure rules for format levels, and the encoding of the log entries that raise them.
//
// A Raft group's "format level" is a number that says which features its log may contain. A release that cannot read
// the level must stay out of the group, because it would skip entries and silently diverge. The rules here decide when
// the level may rise (`refusalToRise`) and which peers get messages (`passage`). group-level.ts and gate.ts apply them.
//
// The "version" of a program's own state machine is a second number, which rises by the same rule (group-version.ts).
//
// `docs/details/upgrading.md` lists the levels, and ADR 20 explains the design.

/** What a server says about levels when it responds to a request. */
export interface LevelFacts {
  /** The newest format level that the server accepts (default 1). */
  readonly formatLevel?: number;
  /** The server "holds" the level: `formatLevel` is limited by its setting `formatLevelMax`, not by its release. */
  readonly isLevelHeld?: boolean;
  /** The newest version that the server's state machine knows (default 1). */
  readonly machineVersion?: number;
}

/** What a request between servers says about levels. */
export interface LevelQuestion {
  /** The sender's format level. The receiver marks its directory with it before it responds. */
  readonly level?: number;
  /** The sender needs this version of the state machine, and asks its leader to raise it. */
  readonly wantedVersion?: number;
}

/** Whether each level and version in a request or response from the network is either absent or valid. */
export function hasValidLevels(fields: Record<string, unknown>): boolean {
  const isValid = (value: unknown): boolean => Number.isSafeInteger(value) && (value as number) >= 0;
  return ['level', 'wantedVersion', 'formatLevel', 'machineVersion'].every(
    (name) => fields[name] === undefined || isValid(fields[name]),
  );
}

/** The format level that every server enforces from the start, whatever its log and its settings say. */
export const levelMin = 6;

/** The latest response of one server of the group. */
export interface LevelResponse {
  readonly id: string;
  /** The newest level that the server can read, or undefined if it did not respond. */
  readonly reads: number | undefined;
  /** The limit comes from the server's setting `formatLevelMax`, not from its release. */
  readonly isHeld?: boolean;
}

/** Why a level cannot be raised. */
export interface LevelRefusal {
  /** A message for the operator, which names the servers in the way and says what to do. */
  readonly problem: string;
  /**
   * True if a server has an older release or holds the level. False if the obstacle may be temporary, such as a server
   * that did not respond, so that a retry can succeed.
   */
  readonly isFinal: boolean;
}

/** The wording of a refusal, for the format level and for the version of the state machine. */
const scales = {
  format: { must: 'read format level', older: 'an older release', start: 'this release' },
  version: { must: 'know version', older: 'older code', start: 'the new code' },
} as const;

/**
 * Returns why the group cannot rise to `level`, or undefined if it can. Every voter and learner must have just
 * confirmed that it can read the level. An earlier response from a server that is now silent is not enough, because
 * that server may come back with an older release.
 * @param group The group's name, for the `grp` command that the message suggests. Undefined if a program runs the
 *   group, in which case the message refers to the API.
 */
export function refusalToRise(
  group: string | undefined,
  level: number,
  responses: readonly LevelResponse[],
  scale: keyof typeof scales = 'format',
): LevelRefusal | undefined {
  const words = scales[scale];
  const older = responses.filter(({ reads }) => reads !== undefined && reads < level);
  const silent = responses.filter(({ reads }) => reads === undefined).map(({ id }) => id);
  if (older.length + silent.length === 0) return undefined;
  const removal = (id: string): string =>
    group === undefined ? 'raft.change' : `"grp raft remove ${id} --group ${group}"`;
  const parts = [
    ...older.map(({ id, reads, isHeld }) =>
      isHeld === true
        ? `${id} holds level ${reads}: raise or remove its Raft setting formatLevelMax`
        : `${id} has ${words.older}: upgrade it`,
    ),
    ...silent.map((id) => `${id} does not respond: start it with ${words.start}, or remove it with ${removal(id)}`),
  ];
  return { problem: `all servers must ${words.must} ${level}, but ${parts.join('; ')}`, isFinal: older.length > 0 };
}

/**
 * Decides what a server at `level` does with a Raft message for a peer. `hold` means that the peer must first be told
 * the level and respond on the current connection, because a new connection may lead to a different release.
 * @param peer The peer's response and the level that it was told, or undefined if it has not responded yet.
 */
export function passage(
  level: number,
  peer: { readonly reads: number; readonly sentLevel: number } | undefined,
): 'send' | 'hold' | 'refuse' {
  if (peer === undefined || peer.sentLevel < level) return 'hold';
  return peer.reads >= level ? 'send' : 'refuse';
}

/**
 * The prefix of the command that raises the level. The state machines of all releases skip a command that begins like
 * this.
 */
const entryHead = Uint8Array.from('\u00ffgrp-level', (letter) => letter.charCodeAt(0));

/** Encodes the command that raises the level. */
export function levelEntry(level: number): Uint8Array {
  return Uint8Array.of(...entryHead, level);
}

/** Decodes a command from `levelEntry`. Returns undefined for any other command. */
export function levelInEntry(command: Uint8Array): number | undefined {
  const isEntry = command.length === entryHead.length + 1 && entryHead.every((byte, at) => command[at] === byte);
  return isEntry ? command[entryHead.length] : undefined;
}

/** The highest version that a state machine can have. `versionEntry` stores it in two bytes. */
export const versionMax = 65_535;
const versionHead = Uint8Array.from('\u00ffgrp-version', (letter) => letter.charCodeAt(0));

/** Encodes the command that raises the version of the state machine. */
export function versionEntry(version: number): Uint8Array {
  return Uint8Array.of(...versionHead, version >> 8, version & 0xff);
}

/** Decodes a command from `versionEntry`. Returns undefined for any other command. */
export function versionInEntry(command: Uint8Array): number | undefined {
  const at = versionHead.length;
  const isEntry = command.length === at + 2 && versionHead.every((byte, index) => command[index] === byte);
  return isEntry ? ((command[at] as number) << 8) + (command[at + 1] as number) : undefined;
}

/** The part of a state machine that knows format levels. */
export interface LeveledState {
  /** Returns the level that a release must be able to read in order to restore a snapshot of the current state. */
  level(): number;
  /** Called when an entry that raises the level is applied. */
  raise(level: number): void;
}
