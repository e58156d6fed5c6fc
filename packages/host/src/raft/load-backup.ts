// Loads the backup of a Raft group into the state machine of its role, as the first start after a restore would.
import { causeText, GrpError } from '@grp/core';
import type { StateMachine } from '@grp/raft';
import { firstPart, readContent } from '@grp/storage/internal';
import { raftFactsOf, readBackup } from './backup.ts';
import { replicatedFacts, type RecoveredRoles } from './recovery.ts';

/** Empty: the state has loaded. */
export interface LoadVerdict {
  /** Why this process cannot load it. This says nothing about the backup. */
  readonly skipped?: 'own-role' | 'newer-format' | 'memory';
  /** What is wrong with the backup. */
  readonly problem?: string;
}

/** How a state of `replicate` begins. A program can give its own role the name of a built-in one. */
const programState = /^(?:[[{]|\u00ffgrp-(?:state|parts))/;

/** Needs as much memory as a server of the group. @throws GrpError if the file is no backup of a Raft group */
export async function loadBackup(file: string, roles: RecoveredRoles): Promise<LoadVerdict> {
  const { SessionedStateMachine } = await import('@grp/raft/portable');
  const { isOutOfMemory, sessionsVersion } = await import('@grp/raft/internal');
  const parts = readBackup(file);
  const { group } = raftFactsOf(file, await firstPart(parts));
  const machine = (await replicatedFacts(roles, group)?.offline())?.stateMachine;
  if (machine === undefined) return { skipped: 'own-role' };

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
