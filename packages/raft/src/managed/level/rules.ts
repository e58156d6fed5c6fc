// The format level of a raft group says which features its log may contain. These rules decide when it rises, who is kept
// out of the group, and what the directory must contain. `docs/upgrading.md` lists the levels.

/** What a server says about levels when it responds to a request. */
export interface LevelFacts {
  /** The last release before 0.1.0 sends and reads this instead of `formatLevel`. Older releases send neither. */
  readonly commandVersion?: number;
  /** The newest format level that it accepts. */
  readonly formatLevel?: number;
  /** The setting `formatLevelMax` limits `formatLevel`. Leaders of older releases obey it without knowing why. */
  readonly isLevelHeld?: boolean;
  /** The newest version that its state machine knows (default 1). */
  readonly machineVersion?: number;
}

/** What a request between servers says about levels. */
export interface LevelQuestion {
  /** The sender's format level. The receiver marks its directory with it before it responds. */
  readonly level?: number;
  /** The sender needs this level, and asks its leader to raise it. */
  readonly wantedLevel?: number;
  /** The same for a version of the state machine. */
  readonly wantedVersion?: number;
}

/** Whether these fields of a request or response from the network are absent or valid. */
export function hasValidLevels(fields: Record<string, unknown>): boolean {
  const isValid = (value: unknown): boolean => Number.isSafeInteger(value) && (value as number) >= 0;
  return ['level', 'wantedLevel', 'wantedVersion', 'formatLevel', 'commandVersion', 'machineVersion'].every(
    (name) => fields[name] === undefined || isValid(fields[name]),
  );
}

/** A new group begins at this level if all its founders run this release, and none of them holds a lower one. */
export const firstLevel = 6;

/** The last release before 0.1.0 reads this level, but does not say so, and refuses a directory with a mark. */
const unmarkedLevel = 2;

/** The newest level that a server reads, from its response. */
export function levelReadBy({ formatLevel, commandVersion }: LevelFacts): number {
  return formatLevel ?? (commandVersion === undefined ? 1 : unmarkedLevel);
}

/** The latest response of one server of the group. */
export interface LevelResponse {
  readonly id: string;
  /** The newest level that it reads; undefined: it has not responded. */
  readonly reads: number | undefined;
  /** Its setting is the limit, not its release. */
  readonly isHeld?: boolean;
}

/** Why a level does not rise. */
export interface LevelRefusal {
  /** For people: names the servers, and says what to do. */
  readonly problem: string;
  /** A server has an older release, or holds the level. Otherwise, servers are silent, and may respond the next time. */
  readonly isFinal: boolean;
}

/** The two numbers of a group that rise by the same rule: that of grp's formats, and that of the program's code. */
const scales = {
  format: { must: 'read format level', older: 'an older release', start: 'this release' },
  version: { must: 'know version', older: 'older code', start: 'the new code' },
} as const;

/**
 * A level rises only if all voters and learners have said that they read it. An earlier response of a silent server
 * does not count, because it may return with an older release. Undefined: the level may rise.
 * @param group its name for the command `grp`; undefined: a program runs the group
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
 * What a server at `level` does with a raft message for a peer. `hold`: the peer must first respond on this connection,
 * because a new connection may lead to another release.
 * @param peer its response, and the level that was sent to it; undefined: there is no response yet
 */
export function passage(
  level: number,
  peer: { readonly reads: number; readonly sentLevel: number } | undefined,
): 'send' | 'hold' | 'refuse' {
  if (level === 1) return 'send';
  if (peer === undefined || peer.sentLevel < level) return 'hold';
  return peer.reads >= level ? 'send' : 'refuse';
}

/**
 * The mark that a server's directory needs; 1: none. A snapshot of level 2 replaces the mark, because exactly the releases
 * that cannot read this level refuse it.
 * @param snapshotLevel the level of the snapshot in the directory; 1 without one
 */
export function markFor(level: number, snapshotLevel: number): number {
  return level === unmarkedLevel && snapshotLevel >= level ? 1 : level;
}

/** No state machine of any release reads a command that begins like this, so all of them skip it. */
const entryHead = Uint8Array.from('\u00ffgrp-level', (letter) => letter.charCodeAt(0));

/** The command that raises the level. */
export function levelEntry(level: number): Uint8Array {
  return Uint8Array.of(...entryHead, level);
}

/** Undefined: this is another command. */
export function levelInEntry(command: Uint8Array): number | undefined {
  const isEntry = command.length === entryHead.length + 1 && entryHead.every((byte, at) => command[at] === byte);
  return isEntry ? command[entryHead.length] : undefined;
}

/** The highest version of a state machine. */
export const versionMax = 65_535;
const versionHead = Uint8Array.from('\u00ffgrp-version', (letter) => letter.charCodeAt(0));

/** The command that raises the version of the state machine. It needs format level 4. */
export function versionEntry(version: number): Uint8Array {
  return Uint8Array.of(...versionHead, version >> 8, version & 0xff);
}

/** Undefined: this is another command. */
export function versionInEntry(command: Uint8Array): number | undefined {
  const at = versionHead.length;
  const isEntry = command.length === at + 2 && versionHead.every((byte, index) => command[index] === byte);
  return isEntry ? ((command[at] as number) << 8) + (command[at + 1] as number) : undefined;
}

/** The part of a state machine that knows format levels. */
export interface LeveledState {
  /** The level that a release must read to restore a snapshot of the present state. */
  level(): number;
  /** The log has raised its level. */
  raise(level: number): void;
}
