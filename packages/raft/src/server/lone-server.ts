// Refuses to start a group's only voter if its log has lost entries. In a larger group, the other voters supply the
// lost entries. A sole voter has nobody to ask, so an operator must restore a backup or explicitly accept the loss.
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
  /** The directory of the log, for the error message. */
  readonly folder: string;
  /** The group's initial voters, if this server was one of them. */
  readonly firstVoters: readonly ServerId[] | undefined;
  /** Whether the server knows of other servers. This matters only if the hard state contains no configuration. */
  readonly hasPeers: boolean;
  /**
   * The CLI command that accepts the loss, for the error's hint. Absent if the server is embedded in an application.
   */
  readonly recoverCommand?: string | undefined;
}

/**
 * Throws if the log has lost entries that no other server can supply. Call it from the `onDamage` option of `openLog`.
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
  // If the hard state has no copy of the configuration, the lost entries may have added voters.
  const mayHaveGrown = decodeHardState(hardState).configuration === undefined;
  if (hasOthers || (mayHaveGrown && hasPeers)) return;

  const files = (loss.files.length > 0 ? loss.files : ['log']).map((file) => `${folder}/${file}`).join(', ');
  const isProgram = recoverCommand === undefined;
  const how = isProgram
    ? 'call recoverRaft of @grp/raft.'
    : `this command shows what is lost, and asks first: ${recoverCommand}`;
  const giveUp = loss.isSnapshotLost ? '' : ` Or continue without these entries; ${how}`;
  const hint = `Nothing was changed. Move the directory away and restore a backup${isProgram ? ' with restoreRaft' : ''}.${giveUp}`;
  throw lossError('RAFT_DATA_LOST', { context: { files, entries: lossText(loss) }, hint });
}

const lossError = defineErrors({
  RAFT_DATA_LOST: {
    kind: 'failure',
    message: 'The log is corrupt in $files. It has lost $entries, and no other server votes in its group.',
    hint: 'Nothing was changed. Restore a backup, or give up these entries with "grp raft recover" or recoverRaft.',
  },
});
