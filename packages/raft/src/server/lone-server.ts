import { defineErrors } from '@grp/core';
import type { LogInspection } from '@grp/storage';
import { configurationOf } from './log-storage.ts';
import { lossOf, lossText } from './loss.ts';
import { readNewestConfiguration } from './damage.ts';
import { decodeHardState } from './hard-state.ts';
import { allVoters } from '../protocol/configurations.ts';
import type { ServerId } from '../protocol/types.ts';

/** The server whose log is opened. */
interface LogUser {
  readonly id: ServerId;
  /** The directory of its log, for the message. */
  readonly folder: string;
  /** The first voters of its group, if it was one of them. */
  readonly firstVoters: readonly ServerId[] | undefined;
  /** Whether it knows of other servers. This counts only if the hard state does not say who votes. */
  readonly hasPeers: boolean;
  /** The command of a node that gives up the lost entries. Absent: a program runs the server. */
  readonly recoverCommand?: string | undefined;
}

/**
 * For `onDamage` of `openLog`: refuses a log that has lost entries which no other server can give back.
 * @throws GrpError RAFT_DATA_LOST
 */
export async function refuseLoss(found: LogInspection, server: LogUser): Promise<void> {
  const { id, folder, firstVoters, hasPeers, recoverCommand } = server;
  const loss = lossOf(found);
  if (loss === undefined) return;
  const { snapshot, hardState } = found.recovered;
  const newest = (await readNewestConfiguration(found))?.configuration ?? (snapshot && configurationOf(snapshot));
  const voters = newest === undefined ? (loss.isSnapshotLost ? undefined : firstVoters) : allVoters(newest);
  const hasOthers = (voters ?? firstVoters ?? []).some((voter) => voter !== id);
  // Releases up to 0.4.0 keep the voters only in the log, so its lost part may have added some.
  const mayHaveGrown = decodeHardState(hardState).configuration === undefined;
  if (hasOthers || (mayHaveGrown && hasPeers)) return;

  const files = (loss.files.length > 0 ? loss.files : ['log']).map((file) => `${folder}/${file}`).join(', ');
  const isProgram = recoverCommand === undefined;
  const how = isProgram
    ? 'call recoverRaft of @grp/raft/node.'
    : `this command shows what is lost, and asks first: ${recoverCommand}`;
  const giveUp = loss.isSnapshotLost ? '' : ` Or continue without these entries; ${how}`;
  const hint = `Nothing was changed. Move the directory away and restore a backup${isProgram ? ' with restoreRaft' : ''}.${giveUp}`;
  throw lossError('RAFT_DATA_LOST', { context: { files, entries: lossText(loss) }, hint });
}

/** The error of a server that cannot get its data back. */
const lossError = defineErrors({
  RAFT_DATA_LOST: {
    kind: 'failure',
    message: 'The log is corrupt in $files. It has lost $entries, and no other server votes in its group.',
    hint: 'Nothing was changed. Restore a backup, or give up these entries with "grp raft recover" or recoverRaft.',
  },
});
