// Tests whether the backup of a Raft group is usable, by loading it into its role's state machine as the first start
// after a restore would. The CLI runs this in a child process, because a large state can exhaust the heap.
import { GrpError } from '@grp/core';
import { causeText } from '@grp/core/internal';
import type { StateMachine } from '@grp/raft';
import { firstPart, readContent } from '@grp/storage/internal/node';
import { raftFactsOf, readBackup } from './backup.ts';
import { replicatedFacts, type RecoveredRoles } from './recovery.ts';

/** The result of `loadBackup`. If neither field is set, the state has loaded successfully. */
export interface LoadVerdict {
  /**
   * Why this process could not test the backup: it belongs to an application's own role, it needs a newer release, or
   * memory ran out. The backup may still be fine.
   */
  readonly skipped?: 'own-role' | 'newer-format' | 'memory';
  /** What is wrong with the backup. */
  readonly problem?: string;
}

/**
 * Matches the start of a snapshot that `replicate` has written. An application may give its own role the name of a
 * built-in role, and such a backup must not be reported as corrupt when the built-in state machine rejects it.
 */
const programState = /^(?:[[{]|\u00ffgrp-(?:state|parts))/;

/**
 * Loads the backup in `file`, and returns whether that worked. This needs as much memory as a server of the group.
 * @throws GrpError if the file is not a backup of a Raft group
 */
export async function loadBackup(file: string, roles: RecoveredRoles): Promise<LoadVerdict> {
  const { SessionedStateMachine } = await import('@grp/raft/protocol');
  const { isOutOfMemory, sessionsVersion } = await import('@grp/raft/internal');
  const parts = readBackup(file);
  const { group } = raftFactsOf(file, await firstPart(parts));
  const machine = (await replicatedFacts(roles, group)?.offline())?.stateMachine;
  if (machine === undefined) return { skipped: 'own-role' };

  // To classify a failure, record two things while loading. `version` is the first byte of the content, which is the
  // format version of the client sessions. `beginning` is the start of the role's own state.
  let version: number | undefined;
  async function* content(): AsyncGenerator<Uint8Array> {
    for await (const piece of readContent(parts)) {
      version ??= piece[0];
      yield piece;
    }
  }
  let beginning = '';
  const watched: StateMachine = {
    inPieces: machine.inPieces === true,
    apply: (command, index) => machine.apply(command, index),
    snapshot: () => machine.snapshot(),
    restore(piece, place) {
      if (place.isFirst) beginning = String.fromCodePoint(...piece.subarray(0, 16));
      return machine.restore(piece, place);
    },
  };

  try {
    await new SessionedStateMachine(watched).restore(content());
    return {};
  } catch (cause) {
    if (isOutOfMemory(cause)) return { skipped: 'memory' };
    if (programState.test(beginning)) return { skipped: 'own-role' };
    const isNewer = cause instanceof GrpError && cause.context['isNewer'] === true;
    return isNewer || (version ?? 0) > sessionsVersion ? { skipped: 'newer-format' } : { problem: causeText(cause) };
  }
}
