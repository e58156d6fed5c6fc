import { join } from 'node:path';
import { causeText, defined, isRecord, parseRecord, type Cancel, type Millis } from '@grp/core';
import { makeFolder } from '@grp/storage/node';
import { readOwnText, writeAtomically } from '../data/data-dir.ts';
import { nodeError } from '../errors.ts';
import type { Impaired, Unready } from '../health/codes.ts';
import { differing, LimitedState, limitsLevel, type LimitedParts, type Limits } from './limited-state.ts';
import { differenceWarning } from './group-reports.ts';
import type { HostedGroup } from './hosted-group.ts';
import { checksum, logFolder, readIdentity } from './identity.ts';
import type { ServerFacts } from './rpc.ts';
import type { RaftHost } from './raft-host.ts';
import type { RoleContext } from '../roles/role.ts';

type Context = Pick<RoleContext, 'raft' | 'clock' | 'logger' | 'dataDir' | 'fail' | 'noteReady'>;

interface AgreedOptions extends LimitedParts {
  /** The name of the raft group. */
  readonly group: string;
  /** The limits that this server was started with. Without any, it follows the log. */
  readonly given: object | undefined;
  /** Release 0.1.0 takes the limits of this role from each server's options, so its entries need them. */
  readonly wasGivenBefore?: boolean;
}

const checkIntervalMs: Millis = 500;
/** With a leader, a server waits this long for its limits to be in the log. Then it works with those that are. */
const agreementTimeoutMs: Millis = 5_000;
const firstFile = 'first-limits.json';
const schema = 'grp.raft.first-limits/1';

/**
 * Opens a raft group whose limits are in its log. A leader writes those that it was given there. That raises the format
 * level, so a log of release 0.1.0 does without as long as all servers have the limits with which it began.
 */
export class AgreedLimits {
  readonly group: HostedGroup;
  readonly #context: Context;
  readonly #options: AgreedOptions;
  readonly #state: LimitedState;
  readonly #wanted: Limits | undefined;
  #isSettled: boolean;
  /** Its directory was empty at the start. Any other group only seems empty until it has read its log. */
  #isNew = false;
  #leaderSince: Millis | undefined;
  #isProposing = false;
  /** Why the last attempt has failed. */
  #problem: string | undefined;
  #cancelCheck: Cancel = () => {};
  #writing: Promise<void> | undefined;
  #isStopped = false;

  /** @throws GrpError CONFIG_INVALID, NODE_DATA_DIR_NEEDED */
  constructor(context: Context, options: AgreedOptions, open: NonNullable<Parameters<RaftHost['open']>[2]>) {
    const given = defined(options.given ?? {});
    const state = new LimitedState(options);
    this.#context = context;
    this.#options = options;
    this.#state = state;
    this.#wanted = Object.keys(given).length === 0 ? undefined : options.table.resolve(given);
    this.#isSettled = this.#wanted === undefined;
    const leveled = {
      level: () => Math.max(open.leveled?.level() ?? 1, state.isInLog ? limitsLevel : 1),
      raise: (level: number) => open.leveled?.raise(level),
    };
    this.group = context.raft().open(options.group, state, { ...open, leveled });
    state.onChange = () => this.#scheduleCheck(0);
    // A recovery does not know the first limits, so it must not need the entries that were applied with them.
    state.onFirst = () => void this.group.running.then(() => this.group.raft.snapshot()).catch(() => {});
    state.onDiverged = (leaders) => this.#refuse(leaders, state.limits);
    this.group.on(({ type }) => type === 'role' && this.#scheduleCheck(0));
    if (options.wasGivenBefore === true)
      this.group.firstLimits = { own: () => this.#unusual(state.first), heard: (theirs) => this.#adopt(theirs) };
  }

  /** Call it before the group starts. @throws GrpError NODE_DATA_DIR_UNUSABLE */
  async prepare(): Promise<void> {
    const { wasGivenBefore, table } = this.#options;
    if (wasGivenBefore !== true) return;
    const kept = await readFirstLimits(this.#folder);
    if (kept !== undefined) return this.#state.beginWith(kept);
    const isOld = (await readIdentity(this.#context.dataDir?.folder ?? '', this.#options.group)) !== undefined;
    const first = (isOld ? this.#wanted : undefined) ?? table.defaults;
    await this.#keepFirst(first);
    this.#state.beginWith(first);
    this.#isNew = !isOld;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#cancelCheck();
    await this.#writing;
  }

  /** Only after the start: a client of this server must not meet other limits than the given ones. */
  notReady(): Unready | undefined {
    return this.#isSettled ? undefined : { code: 'starting', reason: 'it waits for its limits to be in the log' };
  }

  warning(): Impaired | undefined {
    return differenceWarning(this.group.consistency) ?? this.#limitsWarning();
  }

  #limitsWarning(): Impaired | undefined {
    const [wanted, { limits }] = [this.#wanted, this.#state];
    if (wanted === undefined || !this.#isSettled || differing(wanted, limits).length === 0) return undefined;
    const why = this.#problem ?? 'those of the leader count. Give all servers the same limits';
    return { code: 'limits', reason: `${differenceText(wanted, limits, 'in the log')}, because ${why}` };
  }

  get #folder(): string {
    return logFolder(this.#context.dataDir?.folder ?? '', this.#options.group);
  }

  /** The limits that this server would write to the log; undefined: the log has them. */
  #missing(): Limits | undefined {
    const { limits } = this.#state;
    const target = this.#wanted ?? limits;
    const isMissing = differing(target, limits).length > 0 || (this.#isOutsideLog && this.#hasOtherServer(limits));
    return isMissing ? target : undefined;
  }

  /** Whether the state has limits that are no defaults, although the log has none. */
  get #isOutsideLog(): boolean {
    return !this.#state.isInLog && differing(this.#state.limits, this.#options.table.defaults).length > 0;
  }

  /** Whether a server may apply entries with other limits. One of release 0.1.0, which reports no time, has its options. */
  #hasOtherServer(limits: Limits): boolean {
    const { manager } = this.group;
    return manager.servers().some((id) => {
      const facts = manager.peer(id)?.facts as ServerFacts | undefined;
      if (facts?.wallMs === undefined) return false;
      const theirs = this.#resolved(facts.firstLimits);
      // A server without entries may still take ours.
      return theirs === undefined || (facts.view?.lastIndex !== 0 && differing(limits, theirs).length > 0);
    });
  }

  /** A new server takes the first limits of the group before it gets any entry. */
  #adopt(reported: unknown): void {
    const isEmpty = this.group.isEmpty && (this.#isNew || this.group.serving);
    if (!isEmpty || this.#isStopped || this.#isOutsideLog) return;
    const theirs = this.#resolved(reported);
    if (theirs === undefined || differing(theirs, this.#state.first).length === 0) return;
    this.#state.beginWith(theirs);
    this.#writing = this.#keepFirst(theirs).catch(this.#context.fail);
  }

  #unusual(limits: Limits): object {
    return Object.fromEntries(differing(limits, this.#options.table.defaults).map((name) => [name, limits[name]]));
  }

  /** Undefined: another server has reported no limits, or some that this release does not know. */
  #resolved(reported: unknown): Limits | undefined {
    try {
      return isRecord(reported) ? this.#options.table.resolve(reported) : undefined;
    } catch {
      return undefined;
    }
  }

  #scheduleCheck(ms: Millis): void {
    const { clock } = this.#context;
    this.#cancelCheck();
    const isDone = this.#isSettled && !this.#isOutsideLog && this.#missing() === undefined;
    if (this.#isStopped || isDone) return;
    this.#cancelCheck = clock.wakeAt(clock.now() + ms, () => this.#check());
  }

  #check(): void {
    const { clock, logger, noteReady } = this.#context;
    const status = this.group.serving ? this.group.raft.status() : undefined;
    this.#leaderSince = status?.leader === undefined ? undefined : (this.#leaderSince ?? clock.now());
    if (status?.role !== 'leader') this.#problem = undefined;
    else if (!this.#isProposing && this.#missing() !== undefined) void this.#propose();
    const isEqual = differing(this.#wanted ?? {}, this.#state.limits).length === 0;
    if (!this.#isSettled && (isEqual || clock.now() - (this.#leaderSince ?? Infinity) >= agreementTimeoutMs)) {
      this.#isSettled = true;
      const reason = this.#limitsWarning()?.reason;
      if (reason !== undefined) logger.log('warn', 'raft.limits-differ', { group: this.group.name, reason });
      noteReady();
    }
    this.#scheduleCheck(checkIntervalMs);
  }

  async #propose(): Promise<void> {
    const { raft: groups, logger } = this.#context;
    this.#isProposing = true;
    try {
      const { raft, name: group } = this.group;
      await raft.read(() => undefined); // a new leader may not have applied the newest limits yet
      if (this.#missing() === undefined) return;
      this.#problem = (await groups().levelOf(group).raise(limitsLevel))?.problem;
      const limits = this.#missing();
      if (this.#problem !== undefined || limits === undefined) return;
      const changed = differing(limits, this.#state.limits).map((name) => `${name}=${limits[name]}`);
      await raft.propose(this.#state.entryFor(limits));
      logger.log('info', 'raft.limits', { group, changed: changed.join(' ') });
    } catch (cause) {
      this.#problem = `the log has not taken them: ${causeText(cause)}`; // the next check tries again
    } finally {
      this.#isProposing = false;
    }
  }

  /** Stops this server. Its next start applies the entries with the limits of the leader. */
  #refuse(leaders: Limits, own: Limits): void {
    const { fail } = this.#context;
    const context = { group: this.group.name, difference: differenceText(own, leaders, 'on the leader') };
    this.#writing = this.#keepFirst(leaders).catch(fail);
    // Not within the entry that is being applied, but before any reader gets the state.
    queueMicrotask(() => fail(nodeError('NODE_LIMITS_DIFFER', { context })));
  }

  async #keepFirst(limits: Limits): Promise<void> {
    await makeFolder(this.#folder);
    await writeAtomically(
      join(this.#folder, firstFile),
      `${JSON.stringify({ schema, limits, checksum: checksum(JSON.stringify(limits)) })}\n`,
    );
  }
}

/** The first limits of the group in this directory; undefined: it has no such file. @throws GrpError NODE_DATA_DIR_UNUSABLE */
export async function readFirstLimits(folder: string): Promise<{} | undefined> {
  const text = await readOwnText(join(folder, firstFile), 65_536);
  if (text === undefined) return undefined;
  const document = parseRecord(text);
  const limits = document?.['limits'] ?? {};
  if (document?.['schema'] === schema && document['checksum'] === checksum(JSON.stringify(limits))) return limits;
  const context = { folder, problem: `${firstFile} in it is corrupt` };
  throw nodeError('NODE_DATA_DIR_UNUSABLE', { context, hint: 'Copy this file from another server.' });
}

function differenceText(own: Limits, other: Limits, where: string): string {
  return differing(own, other)
    .map((name) => `${name} is ${own[name]} here and ${other[name]} ${where}`)
    .join(', ');
}
