// Starts a Raft group from the log of one remaining server, the "survivor", after the majority has been lost
// permanently (`grp raft recover`). The new group replaces the old one. recovery.ts explains lineages.
//
// The work on the log itself is in @grp/raft. This file locks the data directory and supplies what depends on the
// group's role: its state machine, and the handling of its "content". Content is data that a role stores outside the
// log, such as the files of dfs. A new group may delete content that its log does not refer to, so a recovery first
// preserves the content under `set-aside`, normally as hard links. That is the directory in which a node keeps data
// that it no longer uses but must not delete. A "store record" says which group owns the content.
//
// Modules are loaded before `openDataDirAsOwner`, because that call may switch to a user who cannot read them.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { defined } from '@grp/core/internal';
import type { StateMachine } from '@grp/raft';
import type { Remains, ServerFolder } from '@grp/raft/internal/node';
import { groupsIn, openDataDirAsOwner, type DataDir } from '../data/data-dir.ts';
import { contentFoldersOf } from '../data/layout.ts';
import { readKeyFile } from '../options/secrets.ts';
import { recoveryError } from './backup.ts';
import { groupFolder, logFolder, sealedMark } from './identity.ts';
import { noServer, refuseFolderOfProgram, replicatedFacts, type RecoveredRoles } from './recovery.ts';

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
  // Load everything that is needed before locking the data directory.
  const group = await findGroup(path, wanted);
  const { continueAlone, finishSwap, randomDigits, requireOldGroupGone } = await import('@grp/raft/internal/node');
  const { raftError } = await import('@grp/raft/internal');
  const { askNode } = await import('./rpc.ts');
  const keys = defined({ keys: keyFile === undefined ? undefined : await readKeyFile(keyFile) });
  const lineage = randomDigits();
  const steps = await survivorSteps(roles, group, lineage);
  if (steps.state === undefined) throw recoveryError('RECOVERY_ROLE_UNKNOWN', { context: { group } });
  const dataDir = await openDataDirAsOwner(path, contentFoldersOf(roles));
  try {
    const folder = await groupFolder(dataDir.folder, group);
    await finishSwap(folder); // Completes or discards an earlier recovery that was interrupted.
    const identity = await folder.readIdentity();
    if (identity === undefined) throw noServer(path, group, [group]);

    const leaderHint = `Nothing was changed. A recovery would stop that group permanently. If this server only lacks data, run "grp node set-aside". For a separate cluster from a copy, run "grp raft fork --single-copy".`;
    let facts: SurvivorFacts | undefined;
    // `continueAlone` replays the old log, calls `prepare`, and then atomically swaps in a new identity and log.
    await continueAlone(folder, {
      ...(await steps.survivor(folder, dataDir)),
      identity,
      lineage,
      replacesGroup: true,
      // Runs after the log has been replayed and before it is replaced, so throwing here cancels the recovery.
      async prepare(remains, addresses) {
        // Servers with a key ignore a request without it, so they would look as if they were gone.
        const mark = sealedMark(folder.path);
        const hasOthers = [...remains.voters, ...remains.learners].some((id) => id !== remains.id);
        if (keyFile === undefined && hasOthers && existsSync(mark)) {
          const hint = `Nothing was changed. Add --key-file. If the cluster no longer has a key, delete ${mark}.`;
          throw raftError('RAFT_OLD_GROUP_UNCHECKED', { context: { group, problem: 'its servers have a key' }, hint });
        }
        const silent = await requireOldGroupGone(folder, {
          remains,
          addresses,
          lineage: identity.lineage,
          call: 'goOnFromSurvivor',
          keys,
          askThrough: (requests) => (to, request, timeoutMs) => askNode(requests, to, request, timeoutMs),
          leaderHint,
        });

        const ownFacts = steps.factsOf(remains, dataDir);
        facts = { ...ownFacts, ...(silent.length > 0 && { silent }) };
        await confirm(facts);

        // Preserve the content even if the log is intact. The log may lag behind the lost majority, and so not refer to
        // some files that this server already stores.
        await steps.keepContent(dataDir, ownFacts.contentKeptIn);
        await steps.renewStoreRecord(dataDir);
        return steps.lastCommands();
      },
    });
    return { ...(facts as unknown as SurvivorFacts), lineage };
  } finally {
    await dataDir.release();
  }
}

/** A placeholder for the state machine of a role that this program does not have. It cannot take a snapshot. */
const unknownMachine = (group: string): StateMachine => ({
  inPieces: true,
  apply: () => new Uint8Array(0),
  restore() {},
  snapshot() {
    throw recoveryError('RECOVERY_ROLE_UNKNOWN', { context: { group } });
  },
});

/**
 * Returns the role-specific steps for making one stopped server the only voter of its group. Call this before
 * `openDataDirAsOwner`, because it imports modules.
 * @param suffix makes the names of the directories under `set-aside` unique
 */
export async function survivorSteps(roles: RecoveredRoles, group: string, suffix: string) {
  const { keepContent, renewStoreRecord } = await import('../data/keep-content.ts');
  const { readFirstLimits } = await import('./first-limits.ts');
  const { LimitedState } = await import('./limited-state.ts');
  const { contentFolder: content, contentNames } = replicatedFacts(roles, group) ?? {};
  const state = await replicatedFacts(roles, group)?.offline();
  return {
    /** The role's offline state machine, or undefined if none of `roles` has this group. */
    state,
    /**
     * Returns the options for `continueAlone`. If the role is unknown, the entries are copied instead of being replaced
     * by a snapshot.
     */
    async survivor({ path }: ServerFolder, { folder }: DataDir) {
      const { stateMachine = unknownMachine(group), raiseLevel, rewrite, level } = state ?? {};
      if (stateMachine instanceof LimitedState) stateMachine.beginWith((await readFirstLimits(path)) ?? {});
      // The old log is kept in this directory if the recovery gives up a part of it.
      const keepIn = logFolder(join(folder, 'set-aside', `${group}-log-before-${suffix}`), group);
      return { stateMachine, raiseLevel, rewrite, level, keepIn, keepsEntries: state === undefined };
    },
    /** Adds the group's name and the place for its preserved content to `remains`, which describes the log. */
    factsOf({ lost, ...remains }: Remains, { folder }: DataDir): SurvivorFacts {
      const kept = defined({ contentKeptIn: content && join(folder, 'set-aside', `${content}-before-${suffix}`) });
      return { group, ...remains, ...kept, ...(lost && { lost: { ...lost, ...kept } }) };
    },
    async keepContent(dataDir: DataDir, keptIn: string | undefined): Promise<void> {
      if (content !== undefined && keptIn !== undefined) await keepContent(dataDir.file(content), keptIn, contentNames);
    },
    /** Removes the record of which group owns the content, so that the new group adopts the content. */
    async renewStoreRecord(dataDir: DataDir): Promise<void> {
      if (content !== undefined) await renewStoreRecord(dataDir.file(content));
    },
    /** Returns the commands that the role adds to the old log. For example, dfs marks all file servers down. */
    lastCommands(): readonly Uint8Array[] {
      return state?.lastCommands?.() ?? [];
    },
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
