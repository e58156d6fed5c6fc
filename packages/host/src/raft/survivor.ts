// Starts a Raft group from the log of one remaining server, the "survivor", after the majority has been lost
// permanently (`grp raft recover`). The new group replaces the old one. recovery.ts explains lineages.
//
// A recovery takes these steps. The work on the log itself is in @grp/raft, and the role's part is in offline-role.ts.
// 1. Lock the data directory, and replay the old log without changing it.
// 2. Ask the old group's servers, to check that the group has no leader and that none of them has more data.
// 3. Show the findings to the operator, who can still cancel.
// 4. Preserve the files that the role stores outside the log, and atomically swap in a new identity and log.
//
// Modules are loaded before `openDataDirAsOwner`, because that call may switch to a user who cannot read them.
import { existsSync } from 'node:fs';
import { invariant } from '@grp/core';
import { defined } from '@grp/core/internal';
import type { Identity, Remains, ServerFolder } from '@grp/raft/internal/node';
import { groupsIn, openDataDirAsOwner } from '../data/data-dir.ts';
import { contentFoldersOf } from '../data/layout.ts';
import { readKeyFile } from '../options/secrets.ts';
import { recoveryError } from './backup.ts';
import { groupFolder, sealedMark } from './identity.ts';
import { noServer, refuseFolderOfProgram, type RecoveredRoles } from './recovery.ts';

const leaderHint = `Nothing was changed. A recovery would stop that group permanently. If this server only lacks data, run "grp node set-aside". For a separate cluster from a copy, run "grp raft fork --single-copy".`;

/** What a stopped server still has of its group, and what a recovery from it would lose. */
export interface SurvivorFacts extends Remains {
  readonly group: string;
  readonly lost?: NonNullable<Remains['lost']> & {
    /** The same as the top-level `contentKeptIn`. */
    readonly contentKeptIn?: string;
  };
  /** The directory in which the recovery preserves the group's stored files. Absent if its role stores none. */
  readonly contentKeptIn?: string;
  /** The addresses of the old group's servers that did not respond. These servers may still be running. */
  readonly silent?: readonly string[];
}

/** The options of `goOnFromSurvivor`, the public function that calls `continueFromSurvivor`. */
export interface GoOnOptions {
  /** The data directory of the remaining server. Its node must not be running. */
  readonly dataDir: string;
  /** Required if the directory contains several groups. */
  readonly group?: string | undefined;
  /** The key file of the cluster. It is required if the cluster has a key, to ask the old group's servers. */
  readonly keyFile?: string | undefined;
  /** Called with the findings before anything is changed. Throw to cancel the recovery. */
  readonly confirm: (facts: SurvivorFacts) => Promise<void>;
}

/** The new group, which continues with one server. */
export interface ContinuedGroup extends SurvivorFacts {
  readonly lineage: string;
}

/**
 * Turns one stopped server into a new Raft group, without the consent of a majority. Committed entries that this server
 * lacks are lost. The group gets a new lineage, so that servers of the old group cannot join it with their logs.
 *
 * The call can be repeated after any of the errors below.
 * @throws GrpError RAFT_GROUP_RUNS if a leader of the old group responds; RAFT_SURVIVOR_BEHIND if a running server has
 * more data; RAFT_OLD_GROUP_UNCHECKED if the key is missing or wrong; RECOVERY_NO_SERVER, RECOVERY_GROUP_NEEDED,
 * RECOVERY_ROLE_UNKNOWN, NODE_DATA_DIR_LOCKED, RAFT_LOG_EMPTY, RAFT_SURVIVOR_INCOMPLETE, RAFT_SNAPSHOT_UNSAVED,
 * RAFT_RECOVERY_UNFINISHED
 */
export async function continueFromSurvivor(
  { dataDir: path, group: wanted, keyFile, confirm }: GoOnOptions,
  roles: RecoveredRoles,
): Promise<ContinuedGroup> {
  const group = await findGroup(path, wanted);
  const { continueAlone, finishSwap, randomDigits } = await import('@grp/raft/internal/node');
  const { OfflineRole } = await import('./offline-role.ts');
  const checkOldGroup = await loadOldGroupCheck(keyFile);
  const lineage = randomDigits();
  const role = await OfflineRole.load(roles, group, lineage);
  if (role.state === undefined) throw recoveryError('RECOVERY_ROLE_UNKNOWN', { context: { group } });

  const dataDir = await openDataDirAsOwner(path, contentFoldersOf(roles));
  try {
    const folder = await groupFolder(dataDir.folder, group);
    await finishSwap(folder); // Completes or discards an earlier recovery that was interrupted.
    const identity = await folder.readIdentity();
    if (identity === undefined) throw noServer(path, group, [group]);

    let facts: SurvivorFacts | undefined;
    await continueAlone(folder, {
      ...(await role.replayOptions(folder, dataDir)),
      identity,
      lineage,
      replacesGroup: true,
      // Runs after the log has been replayed and before it is replaced, so throwing here cancels the recovery.
      async prepare(remains, addresses) {
        const silent = await checkOldGroup(folder, identity, remains, addresses);
        facts = survivorFacts(group, remains, role.contentKeptIn(dataDir), silent);
        await confirm(facts);

        // Preserve the content even if the log is intact. The log may lag behind the lost majority, and so not refer to
        // some files that this server already stores.
        await role.keepContent(dataDir);
        await role.disownContent(dataDir);
        return role.lastCommands();
      },
    });
    invariant(facts !== undefined, 'a recovery has been confirmed');
    return { ...facts, lineage };
  } finally {
    await dataDir.release();
  }
}

/**
 * Loads the modules and the key for asking the old group's servers. The resulting function throws if the group must not
 * be recovered from this server, and otherwise returns the addresses that did not respond.
 */
async function loadOldGroupCheck(keyFile: string | undefined) {
  const { requireOldGroupGone } = await import('@grp/raft/internal/node');
  const { raftError } = await import('@grp/raft/internal');
  const { askNode } = await import('./rpc.ts');
  const keys = defined({ keys: keyFile === undefined ? undefined : await readKeyFile(keyFile) });

  return (folder: ServerFolder, { lineage }: Identity, remains: Remains, addresses: readonly string[]) => {
    // Servers with a key ignore a request without it, so they would look as if they were gone.
    const mark = sealedMark(folder.path);
    const hasOthers = [...remains.voters, ...remains.learners].some((id) => id !== remains.id);
    if (keyFile === undefined && hasOthers && existsSync(mark)) {
      const context = { group: folder.group, problem: 'its servers have a key' };
      const hint = `Nothing was changed. Add --key-file. If the cluster no longer has a key, delete ${mark}.`;
      throw raftError('RAFT_OLD_GROUP_UNCHECKED', { context, hint });
    }
    return requireOldGroupGone(folder, {
      remains,
      addresses,
      lineage,
      call: 'goOnFromSurvivor',
      keys,
      askThrough: (requests) => (to, request, timeoutMs) => askNode(requests, to, request, timeoutMs),
      leaderHint,
    });
  };
}

function survivorFacts(
  group: string,
  { lost, ...remains }: Remains,
  contentKeptIn: string | undefined,
  silent: readonly string[],
): SurvivorFacts {
  const kept = defined({ contentKeptIn });
  return {
    group,
    ...remains,
    ...kept,
    ...(lost && { lost: { ...lost, ...kept } }),
    ...(silent.length > 0 && { silent }),
  };
}

/** Returns the wanted group, or the only one in the directory. */
async function findGroup(dataDir: string, wanted: string | undefined): Promise<string> {
  refuseFolderOfProgram(dataDir);
  const groups = await groupsIn(dataDir);
  const [only, ...others] = groups;
  if (wanted === undefined && others.length > 0) {
    throw recoveryError('RECOVERY_GROUP_NEEDED', { context: { folder: dataDir, groups: groups.join(', ') } });
  }
  const group = wanted ?? only;
  if (group === undefined || !groups.includes(group)) throw noServer(dataDir, wanted, groups);
  return group;
}
