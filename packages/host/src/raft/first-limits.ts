// Keeps the "first limits" of a Raft group: the limits that apply until the log has an entry with limits (see
// agreed-limits.ts). Some stored logs of kv were applied with the limits in each server's options, and don't record them.
// Yet every server must apply those old entries with the same limits, or the replicas diverge.
//
// Each server therefore stores the first limits in `first-limits.json` next to its log, and reports them to the other
// servers. A new server adopts the reported limits before it receives any entry.
//
// The leader writes the limits to the log only if it wants different ones, or if the servers disagree.
import { join } from 'node:path';
import { isRecord, parseRecord } from '@grp/core/internal';
import { makeFolder } from '@grp/storage/internal/node';
import { readOwnText, writeAtomically } from '../data/data-dir.ts';
import { nodeError } from '../errors.ts';
import type { RoleContext } from '../roles/role.ts';
import type { HostedGroup } from './hosted-group.ts';
import { checksum, logFolder, readIdentity } from './identity.ts';
import { differenceText, differing, type LimitedParts, type LimitedState, type Limits } from './limited-state.ts';
import type { ServerFacts } from './rpc.ts';

interface FirstLimitsParts extends Pick<LimitedParts, 'table'> {
  readonly context: Pick<RoleContext, 'dataDir' | 'fail'>;
  readonly state: LimitedState;
  readonly group: () => HostedGroup;
}

const firstFile = 'first-limits.json';
const schema = 'grp.raft.first-limits/1';

/** The first limits of one server. */
export class FirstLimits {
  readonly #parts: FirstLimitsParts;
  /**
   * Whether `load` found the group's folder empty. An existing server also looks empty until it has read its log, and
   * must not adopt another server's limits in that time.
   */
  #isNew = false;
  #writing: Promise<void> | undefined;
  #isStopped = false;

  constructor(parts: FirstLimitsParts) {
    this.#parts = parts;
  }

  /**
   * Loads the first limits from their file. If the file is missing, creates it: an existing log is assumed to have been
   * written with the `given` limits, while a new log starts with the defaults.
   */
  async load(given: Limits | undefined): Promise<void> {
    const { context, table, state, group } = this.#parts;
    const kept = await readFirstLimits(this.#folder);
    if (kept !== undefined) return state.beginWith(kept);
    const hasLog = (await readIdentity(context.dataDir?.folder ?? '', group().name)) !== undefined;
    const first = (hasLog ? given : undefined) ?? table.defaults;
    await this.#write(first);
    state.beginWith(first);
    this.#isNew = !hasLog;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#writing;
  }

  /** Whether the state uses non-default limits that the log does not record. */
  get isOutsideLog(): boolean {
    const { state, table } = this.#parts;
    return !state.isInLog && differing(state.limits, table.defaults).length > 0;
  }

  /** Whether the limits must be written to the log, because another server might apply entries with different ones. */
  mustBeLogged(): boolean {
    if (!this.isOutsideLog) return false;
    const { limits } = this.#parts.state;
    const { manager } = this.#parts.group().server;
    return manager.servers().some((id) => {
      const facts = manager.peer(id)?.facts as ServerFacts | undefined;
      // Skip a server that has not reported yet. A node without the group responds too, but with no `wallMs`.
      if (facts?.wallMs === undefined) return false;
      const theirs = this.#parse(facts.firstLimits);
      // A server with an empty log is not a problem, because it can still adopt our limits.
      return theirs === undefined || (facts.view?.lastIndex !== 0 && differing(limits, theirs).length > 0);
    });
  }

  /** Returns what this server reports to the others: those of its first limits that differ from the defaults. */
  own(): object {
    const { state, table } = this.#parts;
    return Object.fromEntries(differing(state.first, table.defaults).map((name) => [name, state.first[name]]));
  }

  /**
   * Handles the first limits that another server has reported. This server adopts them only if its log is empty and it
   * has no non-default limits yet.
   */
  heard(reported: unknown): void {
    const { context, state, group } = this.#parts;
    const isEmpty = group().server.isEmpty && (this.#isNew || group().serving);
    if (!isEmpty || this.#isStopped || this.isOutsideLog) return;
    const theirs = this.#parse(reported);
    if (theirs === undefined || differing(theirs, state.first).length === 0) return;
    state.beginWith(theirs);
    this.#writing = this.#write(theirs).catch(context.fail);
  }

  /**
   * Takes a snapshot, so that a later recovery does not have to replay the entries that depend on the first limits.
   * This is called when the first entry with limits is applied, unless the first limits were the defaults.
   */
  snapshot(): void {
    const group = this.#parts.group();
    group.running.then(() => group.raft.snapshot()).catch(() => {});
  }

  /**
   * Stops the node because it has applied entries with different limits from the leader's. Stores the leader's limits
   * as the first limits, so that the next start replays the log with them.
   */
  failAndKeep(leaders: Limits): void {
    const { state, group } = this.#parts;
    const { fail } = this.#parts.context;
    const context = { group: group().name, difference: differenceText(state.limits, leaders, 'on the leader') };
    this.#writing = this.#write(leaders).catch(fail);
    // Fail after the current entry has been applied, but before any reader can see the diverged state.
    queueMicrotask(() => fail(nodeError('NODE_LIMITS_DIFFER', { context })));
  }

  get #folder(): string {
    return logFolder(this.#parts.context.dataDir?.folder ?? '', this.#parts.group().name);
  }

  /** Parses another server's report. Returns undefined if there is none, or if this release cannot use its limits. */
  #parse(reported: unknown): Limits | undefined {
    try {
      return isRecord(reported) ? this.#parts.table.resolve(reported) : undefined;
    } catch {
      return undefined;
    }
  }

  async #write(limits: Limits): Promise<void> {
    const text = `${JSON.stringify({ schema, limits, checksum: checksum(JSON.stringify(limits)) })}\n`;
    await makeFolder(this.#folder);
    await writeAtomically(join(this.#folder, firstFile), text);
  }
}

/**
 * Reads the first limits from a group's folder. Returns undefined if the file does not exist.
 * @throws GrpError NODE_DATA_DIR_UNUSABLE if the file is corrupt
 */
export async function readFirstLimits(folder: string): Promise<{} | undefined> {
  const text = await readOwnText(join(folder, firstFile), 65_536);
  if (text === undefined) return undefined;
  const document = parseRecord(text);
  const limits = document?.['limits'] ?? {};
  if (document?.['schema'] === schema && document['checksum'] === checksum(JSON.stringify(limits))) return limits;
  const context = { folder, problem: `${firstFile} in it is corrupt` };
  throw nodeError('NODE_DATA_DIR_UNUSABLE', { context, hint: 'Copy this file from another server.' });
}
