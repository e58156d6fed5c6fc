// The part that a group's role plays when one stopped server becomes the only voter of a new group. survivor.ts and
// fork.ts use it. The role supplies the state machine into which the old log is replayed, and may have "content".
//
// Content is data that a role stores outside the log, such as the files of dfs. A new group may delete content that its
// log does not refer to, so it can first be preserved under `set-aside`, normally as hard links. That is the directory
// in which a node keeps data that it no longer uses but must not delete.
import { join } from 'node:path';
import type { StateMachine } from '@grp/raft';
import type { ServerFolder } from '@grp/raft/internal/node';
import type { DataDir } from '../data/data-dir.ts';
import { keepContent, renewStoreRecord } from '../data/keep-content.ts';
import type { OfflineState, ReplicatedFacts } from '../roles/role.ts';
import { recoveryError } from './backup.ts';
import { readFirstLimits } from './first-limits.ts';
import { logFolder } from './identity.ts';
import { LimitedState } from './limited-state.ts';
import { replicatedFacts, type RecoveredRoles } from './recovery.ts';

/** The role of one group, on a stopped node. */
export class OfflineRole {
  /** The role's state machine and its hooks. Undefined if this program does not have the role. */
  readonly state: OfflineState | undefined;
  readonly #group: string;
  readonly #facts: ReplicatedFacts | undefined;
  readonly #suffix: string;

  /**
   * Call this before `openDataDirAsOwner`, because the role may import modules.
   * @param suffix makes the names of the directories under `set-aside` unique
   */
  static async load(roles: RecoveredRoles, group: string, suffix: string): Promise<OfflineRole> {
    const facts = replicatedFacts(roles, group);
    return new OfflineRole(group, facts, await facts?.offline(), suffix);
  }

  private constructor(
    group: string,
    facts: ReplicatedFacts | undefined,
    state: OfflineState | undefined,
    suffix: string,
  ) {
    this.#group = group;
    this.#facts = facts;
    this.state = state;
    this.#suffix = suffix;
  }

  /**
   * Returns the role's options for `continueAlone`. If the role is unknown, the entries are copied instead of being
   * replaced by a snapshot.
   */
  async replayOptions({ path }: ServerFolder, dataDir: DataDir) {
    const { stateMachine = unknownMachine(this.#group), raiseLevel, rewrite, level } = this.state ?? {};
    if (stateMachine instanceof LimitedState) stateMachine.beginWith((await readFirstLimits(path)) ?? {});
    // The old log is kept in this directory if the recovery gives up a part of it.
    const keepIn = logFolder(this.#setAsideFolder(dataDir, `${this.#group}-log`), this.#group);
    return { stateMachine, raiseLevel, rewrite, level, keepIn, keepsEntries: this.state === undefined };
  }

  /** Returns the commands that the role adds to the old log. For example, dfs marks all file servers down. */
  lastCommands(): readonly Uint8Array[] {
    return this.state?.lastCommands?.() ?? [];
  }

  /** Returns the directory in which `keepContent` preserves the content, or undefined if the role has none. */
  contentKeptIn(dataDir: DataDir): string | undefined {
    const content = this.#facts?.contentFolder;
    return content && this.#setAsideFolder(dataDir, content);
  }

  async keepContent(dataDir: DataDir): Promise<void> {
    const { contentFolder: content, contentNames } = this.#facts ?? {};
    if (content === undefined) return;
    await keepContent(dataDir.file(content), this.#setAsideFolder(dataDir, content), contentNames);
  }

  /** Removes the record of which group owns the content, so that the new group adopts the content. */
  async disownContent(dataDir: DataDir): Promise<void> {
    const content = this.#facts?.contentFolder;
    if (content !== undefined) await renewStoreRecord(dataDir.file(content));
  }

  #setAsideFolder({ folder }: DataDir, what: string): string {
    return join(folder, 'set-aside', `${what}-before-${this.#suffix}`);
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
