// Implements the operator's requests for taking a node out of service. The HTTP API calls them:
// - `check` says whether a node can be stopped safely, and whether its disk can be discarded.
// - `retire` moves this node's votes and data to other nodes while it is still running (see retirement.ts).
// - `forget` removes a node that is no longer running from the groups and the member list (see forgetting.ts).
//
// The decisions are based on a "survey", which is a fresh report from each node about each Raft group (see
// stop-check.ts). An "obstacle" is a reason why a group or a role still needs the node or its disk.
import { systemClock, type Report } from '@grp/core';
import { currentNodeOf, stopVerdict, type StopObstacle, type StopVerdict } from '@grp/core/internal';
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

/** The response to `check`, with the schema `grp.node.check-stop/1`. */
export type StopCheckDocument = Awaited<ReturnType<Departure['check']>>;

/** The response to `retire`, with the schema `grp.node.retire/1`. */
export type RetireDocument = Awaited<ReturnType<Departure['retire']>>;

/** Fields of the response to `check`. */
interface Verdicts {
  readonly stop: StopVerdict;
  readonly discardDisk: StopVerdict;
  /** The raft groups that the check has looked at. */
  readonly checked: readonly string[];
}

/**
 * Returns the field `setAside` of a response: the directories on the node's disk that hold data moved out of the way,
 * for example by `grp node set-aside` or by a recovery. The field is absent if the node reports none.
 */
function setAsideField(disk: DiskContents | undefined): { readonly setAside?: readonly string[] } {
  const setAside = disk?.setAside ?? [];
  return setAside.length === 0 ? {} : { setAside: setAside.map(({ folder }) => folder) };
}

interface DepartureParts extends ForgettingParts {
  /** The names of the other nodes, as far as the membership knows them. */
  readonly members: () => readonly string[];
  /** Receives the errors of a retirement that continues in the background. */
  readonly report?: Report;
}

/** Handles the requests to check, retire and forget a node. */
export class Departure {
  readonly #parts: DepartureParts;
  readonly #retirement: Retirement;

  constructor(parts: DepartureParts) {
    const { clock = systemClock(), report = () => {} } = parts;
    this.#parts = parts;
    this.#retirement = new Retirement(parts, clock, report);
  }

  /**
   * Checks whether a node (by default, this one) can be stopped now, and whether its disk can be discarded.
   * @throws GrpError NODE_UNKNOWN
   */
  async check(name: string = this.#parts.name) {
    const parts = this.#parts;
    const [survey, disk] = await Promise.all([surveyGroups(parts), readDisk(parts, name)]);
    this.#requireKnown(name, survey);
    const obstacles = [...groupObstacles(parts, survey, name, disk), ...(await roleObstacles(parts, survey, name))];
    const ids = survey.own.flatMap((group) => serversOf(group, name));
    const servers = parts.groups().flatMap((group) => group.servers().filter(({ id }) => ids.includes(id)));
    // The address of that node's HTTP API, or null if we know of none that this host can reach.
    const http = servers.find((server) => server.http !== null)?.http ?? null;
    const [stop, discardDisk] = [stopVerdict(obstacles, 'stop'), stopVerdict(obstacles, 'discard-disk')];
    const verdicts: Verdicts = { stop, discardDisk, checked: groupsOf(survey).map((group) => group.name) };
    const allowed = { mayStop: stop === 'yes', mayDiscardDisk: discardDisk === 'yes' };
    return asDocument('node.check-stop', { name, http, ...allowed, ...verdicts, obstacles, ...setAsideField(disk) });
  }

  /**
   * Starts or continues moving this node's votes and data to other nodes, and returns what is left to move. The
   * retirement continues in the background until it is cancelled or the node restarts.
   * @throws GrpError NODE_NOT_THIS_ONE if `name` is another node, NODE_UNKNOWN if there is no such node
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
      // Even without votes, the disk may hold the only copy of some data, such as a group whose role no longer runs.
      const obstacles = groupObstacles(parts, await surveyGroups(parts), name, disk);
      const waitsFor = obstacles.map(({ of, reason }) => `${of}: ${reason}`);
      left = { ...left, waitsFor, ...(stopVerdict(obstacles, 'discard-disk') === 'unknown' && { isUnknown: true }) };
    }
    const state = cancel ? 'cancelled' : isRetired(left) ? 'retired' : 'retiring';
    return asDocument('node.retire', { name, state, ...left, ...setAsideField(disk) } as const);
  }

  /**
   * Removes a node that is no longer running from all groups of the cluster, and from the member lists. In the
   * response, `removed` lists the groups that have dropped the node, and `left` lists those that may still have it.
   *
   * With `isDeclaredDead`, the operator vouches that the node is dead. A multicast group that has lost its majority may
   * then continue without it.
   * @throws GrpError NODE_UNKNOWN, NODE_STILL_RUNS
   */
  async forget(name: string, { isDeclaredDead = false }: { readonly isDeclaredDead?: boolean | undefined } = {}) {
    const parts = this.#parts;
    const survey = await surveyGroups(parts);
    // A node that is cut off from its groups may still respond over HTTP. Declaring it dead would cause a split brain.
    const isCutOff = isDeclaredDead && (await readDisk(parts, name)) !== undefined;
    if (isCutOff || isRunning(parts, survey, name)) throw nodeError('NODE_STILL_RUNS', { context: { name } });
    const isMember = [...parts.members()].includes(name);
    const [ofGroups, ofRoles] = await Promise.all([
      forgetEverywhere(parts, survey, name),
      forgetInRoles(parts, name, { isDeclaredDead }),
    ]);
    const removed = [...ofGroups, ...ofRoles].flatMap(({ group, isRemoved }) => (isRemoved ? group : []));
    // Scripts forget a node and then start its replacement. A multicast group may be blocked until the replacement
    // starts, and that must not make the script fail. So the obstacles of the roles are only warnings, provided that
    // the node was a member or was removed somewhere, and the operator has not declared it dead.
    const onlyWarnsOfRoles = !isDeclaredDead && (isMember || removed.length > 0);
    const left = obstaclesOf(onlyWarnsOfRoles ? ofGroups : [...ofGroups, ...ofRoles]);
    const warnings = obstaclesOf(onlyWarnsOfRoles ? ofRoles : []);
    // Check the name only now, because a role may still know a node that the groups and the membership dropped long
    // ago.
    if (removed.length + left.length === 0) this.#requireKnown(name, survey);
    // Keep the node in the member list while any group still has it, so that operators can still see it.
    if (left.length === 0) parts.membership?.forget?.(name);
    return asDocument('node.forget', { name, removed, left, ...(warnings.length > 0 && { warnings }) });
  }

  /** Removes a node from one Raft group of this node, on behalf of a node that runs `forget` but lacks that group. */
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

  /** Returns the warning for the node's status while it is retiring or retired. */
  warning(): Impaired | undefined {
    return this.#retirement.warning();
  }

  /** Stops the background work of a retirement. */
  close(): void {
    this.#retirement.close();
  }

  /** Throws NODE_UNKNOWN if neither the membership nor any group knows a node with this name. */
  #requireKnown(name: string, survey: Survey): void {
    const named = groupsOf(survey).flatMap(({ servers, reports }) => [
      ...[...servers.voters, ...servers.learners].map((id) => currentNodeOf(id, reports)),
      // Ignore the report of a node that no longer responds, such as a seed that has left the group. If it is still one
      // of the group's servers, the line above includes it.
      ...reports.flatMap(({ node, ageMs, state }) => (ageMs === Infinity && state !== 'foreign' ? [] : node)),
    ]);
    const known = new Set([this.#parts.name, ...this.#parts.members(), ...named]);
    // If one of our groups is in doubt, for example without a leader, it may have servers that we don't know of.
    if (known.has(name) || survey.own.some(({ doubt }) => doubt !== undefined)) return;
    throw nodeError('NODE_UNKNOWN', { context: { name, nodes: [...known].toSorted().join(', ') } });
  }
}

function obstaclesOf(outcomes: readonly (Forgetting & { readonly group: string })[]) {
  return outcomes.flatMap(({ group, obstacle }) => (obstacle === undefined ? [] : { group, reason: obstacle }));
}
