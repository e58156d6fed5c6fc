// What happens before and after a node goes: whether it may, the handover of its votes and data, and forgetting it.
import { systemClock } from '@grp/core';
import type { Report } from '@grp/core/edge';
import { currentNodeOf, stopVerdict, type StopObstacle, type StopVerdict } from '@grp/core/judgement';
import { asDocument } from '../api/documents.ts';
import type { DiskContents } from '../data/disk-contents.ts';
import { nodeError } from '../errors.ts';
import type { Impaired } from '../health/codes.ts';
import type { Forgetting } from '../roles/running-role.ts';
import { forgetEverywhere, forgetHere, forgetInRoles, isRunning, type ForgettingParts } from './forgetting.ts';
import { isRetired, Retirement } from './retirement.ts';
import {
  readDisk,
  groupObstacles,
  groupsOf,
  roleObstacles,
  serversOf,
  surveyGroups,
  type Survey,
} from './stop-check.ts';

export type { StopObstacle };

/** `grp.node.check-stop/1` */
export type StopCheckDocument = Awaited<ReturnType<Departure['check']>>;

/** `grp.node.retire/1` */
export type RetireDocument = Awaited<ReturnType<Departure['retire']>>;

/** Release 0.1.0 does not send these fields. */
interface Verdicts {
  readonly stop?: StopVerdict;
  readonly discardDisk?: StopVerdict;
  /** The raft groups that the check has looked at. */
  readonly checked?: readonly string[];
}

/** The directories with data that is set aside on the node's disk. Absent: it reports none. */
function namedIn(disk: DiskContents | undefined): { readonly setAside?: readonly string[] } {
  const setAside = disk?.setAside ?? [];
  return setAside.length === 0 ? {} : { setAside: setAside.map(({ folder }) => folder) };
}

interface DepartureParts extends ForgettingParts {
  /** The names of the other nodes, as far as the membership knows them. */
  readonly members: () => readonly string[];
  /** Gets the errors of a retirement that no request waits for. */
  readonly report?: Report;
}

/** The requests of the HTTP API about a node that is to go. */
export class Departure {
  readonly #parts: DepartureParts;
  readonly #retirement: Retirement;

  constructor(parts: DepartureParts) {
    const { clock = systemClock(), report = () => {} } = parts;
    this.#parts = parts;
    this.#retirement = new Retirement(parts, clock, report);
  }

  /** Whether a node of this cluster may be stopped now, and its disk be given up. @throws GrpError NODE_UNKNOWN */
  async check(name: string = this.#parts.name) {
    const parts = this.#parts;
    const [survey, disk] = await Promise.all([surveyGroups(parts), readDisk(parts, name)]);
    this.#requireKnown(name, survey);
    const obstacles = [...groupObstacles(parts, survey, name, disk), ...(await roleObstacles(parts, survey, name))];
    const ids = survey.own.flatMap((group) => serversOf(group, name));
    const servers = parts.groups().flatMap((group) => group.servers().filter(({ id }) => ids.includes(id)));
    // The address of its HTTP API, if this host can reach it.
    const http = servers.find((server) => server.http !== null)?.http ?? null;
    const [stop, discardDisk] = [stopVerdict(obstacles, 'stop'), stopVerdict(obstacles, 'discard-disk')];
    const verdicts: Verdicts = { stop, discardDisk, checked: groupsOf(survey).map((group) => group.name) };
    const allowed = { mayStop: stop === 'yes', mayDiscardDisk: discardDisk === 'yes' };
    return asDocument('node.check-stop', { name, http, ...allowed, ...verdicts, obstacles, ...namedIn(disk) });
  }

  /**
   * Begins or continues to move the votes and the data of this node to others, and says what is left. It lasts until
   * it is cancelled or the node restarts.
   * @throws GrpError NODE_NOT_THIS_ONE
   */
  async retire({
    name = this.#parts.name,
    cancel = false,
  }: {
    readonly name?: string | undefined;
    readonly cancel?: boolean;
  }) {
    const parts = this.#parts;
    if (name !== parts.name) {
      this.#requireKnown(name, await surveyGroups(parts));
      throw nodeError('NODE_NOT_THIS_ONE', { context: { name, self: parts.name } });
    }
    let left = await this.#retirement.want(!cancel);
    const disk = await readDisk(parts, name);
    if (!cancel && isRetired(left)) {
      // Its disk may have data that no vote stands for.
      const obstacles = groupObstacles(parts, await surveyGroups(parts), name, disk);
      const waitsFor = obstacles.map(({ of, reason }) => `${of}: ${reason}`);
      left = { ...left, waitsFor, ...(stopVerdict(obstacles, 'discard-disk') === 'unknown' && { isUnknown: true }) };
    }
    const state = cancel ? 'cancelled' : isRetired(left) ? 'retired' : 'retiring';
    return asDocument('node.retire', { name, state, ...left, ...namedIn(disk) } as const);
  }

  /**
   * Removes a node that does not run from all groups of the cluster, and from the lists of all members.
   * @throws GrpError NODE_UNKNOWN, NODE_STILL_RUNS
   */
  async forget(name: string, { isDeclaredDead = false }: { readonly isDeclaredDead?: boolean | undefined } = {}) {
    const parts = this.#parts;
    const survey = await surveyGroups(parts);
    // A node that the groups cannot reach may still respond over HTTP. To declare it dead would cause a split brain.
    const isCutOff = isDeclaredDead && (await readDisk(parts, name)) !== undefined;
    if (isCutOff || isRunning(parts, survey, name)) throw nodeError('NODE_STILL_RUNS', { context: { name } });
    const isMember = [...parts.members()].includes(name);
    const [ofGroups, ofRoles] = await Promise.all([
      forgetEverywhere(parts, survey, name),
      forgetInRoles(parts, name, { isDeclaredDead }),
    ]);
    const removed = [...ofGroups, ...ofRoles].flatMap(({ group, isRemoved }) => (isRemoved ? group : []));
    // Scripts forget a node before they start its replacement, which ends the wait of a multicast group. They must not fail.
    const isWarning = !isDeclaredDead && (isMember || removed.length > 0);
    const left = obstaclesOf(isWarning ? ofGroups : [...ofGroups, ...ofRoles]);
    const warnings = obstaclesOf(isWarning ? ofRoles : []);
    // A role may know a node that all groups and members have dropped long ago.
    if (removed.length + left.length === 0) this.#requireKnown(name, survey);
    // While a group still has the node, operators must still see it.
    if (left.length === 0) parts.membership?.forget?.(name);
    return asDocument('node.forget', { name, removed, left, ...(warnings.length > 0 && { warnings }) });
  }

  /** The part of `forget` in one group of this node, for a node that lacks the group. */
  async forgetIn(group: string, name: string): Promise<Forgetting> {
    const parts = this.#parts;
    const survey = await surveyGroups(parts);
    const own = survey.own.find((one) => one.name === group);
    if (own === undefined) return { isRemoved: false, obstacle: `${parts.name} does not have this group` };
    if (isRunning(parts, survey, name)) {
      return { isRemoved: false, obstacle: `${name} still responds to ${parts.name}` };
    }
    return forgetHere(parts, own, name);
  }

  /** Says that this node retires. */
  warning(): Impaired | undefined {
    return this.#retirement.warning();
  }

  /** Ends the work in the background. */
  close(): void {
    this.#retirement.close();
  }

  #requireKnown(name: string, survey: Survey): void {
    const named = groupsOf(survey).flatMap(({ servers, reports }) => [
      ...[...servers.voters, ...servers.learners].map((id) => currentNodeOf(id, reports)),
      // A seed that has been silent since it left the group is no node of the cluster.
      ...reports.flatMap(({ node, ageMs, state }) => (ageMs === Infinity && state !== 'foreign' ? [] : node)),
    ]);
    const known = new Set([this.#parts.name, ...this.#parts.members(), ...named]);
    // A group without a leader may have servers that are not known here.
    if (known.has(name) || survey.own.some(({ doubt }) => doubt !== undefined)) return;
    throw nodeError('NODE_UNKNOWN', { context: { name, nodes: [...known].toSorted().join(', ') } });
  }
}

function obstaclesOf(outcomes: readonly (Forgetting & { readonly group: string })[]) {
  return outcomes.flatMap(({ group, obstacle }) => (obstacle === undefined ? [] : { group, reason: obstacle }));
}
