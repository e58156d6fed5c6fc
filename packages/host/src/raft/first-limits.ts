// The first limits of a group apply to the entries before the first one with limits. Release 0.1.0 takes them from each
// server's options, so they are in no log. Each server keeps them in a file, and reports them to the others.
//
// An entry with limits raises the format level. So such a log does without one as long as all its servers have the limits
// with which it began.
import { join } from 'node:path';
import { isRecord, parseRecord } from '@grp/core';
import { makeFolder } from '@grp/storage/node';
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
  /** Its folder was empty at the start. Any other group only seems empty until it has read its log. */
  #isNew = false;
  #writing: Promise<void> | undefined;
  #isStopped = false;

  constructor(parts: FirstLimitsParts) {
    this.#parts = parts;
  }

  /** Without a file, an existing log has begun with the given limits, and a new one begins with the defaults. */
  async load(given: Limits | undefined): Promise<void> {
    const { context, table, state, group } = this.#parts;
    const kept = await readFirstLimits(this.#folder);
    if (kept !== undefined) return state.beginWith(kept);
    const isOld = (await readIdentity(context.dataDir?.folder ?? '', group().name)) !== undefined;
    const first = (isOld ? given : undefined) ?? table.defaults;
    await this.#write(first);
    state.beginWith(first);
    this.#isNew = !isOld;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#writing;
  }

  /** Whether the state has limits that are no defaults, although the log has none. */
  get isOutsideLog(): boolean {
    const { state, table } = this.#parts;
    return !state.isInLog && differing(state.limits, table.defaults).length > 0;
  }

  /** Whether a server may apply entries with other limits. One of release 0.1.0, which reports no time, has its options. */
  mustBeLogged(): boolean {
    if (!this.isOutsideLog) return false;
    const { limits } = this.#parts.state;
    const { manager } = this.#parts.group();
    return manager.servers().some((id) => {
      const facts = manager.peer(id)?.facts as ServerFacts | undefined;
      if (facts?.wallMs === undefined) return false;
      const theirs = this.#parse(facts.firstLimits);
      // A server without entries may still take ours.
      return theirs === undefined || (facts.view?.lastIndex !== 0 && differing(limits, theirs).length > 0);
    });
  }

  /** What this server reports: the first limits that are no defaults. */
  own(): object {
    const { state, table } = this.#parts;
    return Object.fromEntries(differing(state.first, table.defaults).map((name) => [name, state.first[name]]));
  }

  /** Another server has reported its first limits. A new server adopts them before it gets any entry. */
  heard(reported: unknown): void {
    const { context, state, group } = this.#parts;
    const isEmpty = group().isEmpty && (this.#isNew || group().serving);
    if (!isEmpty || this.#isStopped || this.isOutsideLog) return;
    const theirs = this.#parse(reported);
    if (theirs === undefined || differing(theirs, state.first).length === 0) return;
    state.beginWith(theirs);
    this.#writing = this.#write(theirs).catch(context.fail);
  }

  /** A recovery does not know the first limits, so it must not need the entries that were applied with them. */
  snapshot(): void {
    const group = this.#parts.group();
    group.running.then(() => group.raft.snapshot()).catch(() => {});
  }

  /** Stops this server. Its next start applies the entries with the limits of the leader. */
  failAndKeep(leaders: Limits): void {
    const { state, group } = this.#parts;
    const { fail } = this.#parts.context;
    const context = { group: group().name, difference: differenceText(state.limits, leaders, 'on the leader') };
    this.#writing = this.#write(leaders).catch(fail);
    // Not within the entry that is being applied, but before any reader gets the state.
    queueMicrotask(() => fail(nodeError('NODE_LIMITS_DIFFER', { context })));
  }

  get #folder(): string {
    return logFolder(this.#parts.context.dataDir?.folder ?? '', this.#parts.group().name);
  }

  /** Undefined: another server has reported no limits, or some that this release does not know. */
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

/** The first limits of the group in this folder; undefined: it has no such file. @throws GrpError NODE_DATA_DIR_UNUSABLE */
export async function readFirstLimits(folder: string): Promise<{} | undefined> {
  const text = await readOwnText(join(folder, firstFile), 65_536);
  if (text === undefined) return undefined;
  const document = parseRecord(text);
  const limits = document?.['limits'] ?? {};
  if (document?.['schema'] === schema && document['checksum'] === checksum(JSON.stringify(limits))) return limits;
  const context = { folder, problem: `${firstFile} in it is corrupt` };
  throw nodeError('NODE_DATA_DIR_UNUSABLE', { context, hint: 'Copy this file from another server.' });
}
