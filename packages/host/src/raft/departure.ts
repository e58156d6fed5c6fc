// What happens before and after a node goes: whether it may, the handover of its votes and data, and forgetting it.
import { nodeOfServer, systemClock, type Clock } from '@grp/core';
import type { Report } from '@grp/core/edge';
import { reportAgeMaxMs, stopVerdict, type StopObstacle, type StopVerdict } from '@grp/core/judgement';
import { asDocument } from '../api/documents.ts';
import { nodeError } from '../errors.ts';
import { livingMembers } from '../membership.ts';
import type { Impaired } from '../ports.ts';
import { RaftRequests } from './raft-requests.ts';
import { isRetired, Retirement } from './retirement.ts';
import { groupObstacles, roleObstacles, serversOf, survey, type Survey, type Witnesses } from './stop-check.ts';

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

interface DepartureParts extends Witnesses {
  /** The names of the other nodes, as far as the membership knows them. */
  readonly members: () => readonly string[];
  readonly clock?: Clock;
  /** Gets the errors of a retirement that no request waits for. */
  readonly report?: Report;
}

const groupsOf = ({ own, others = [] }: Survey): Survey['own'] => [...own, ...others];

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
    const seen = await survey(parts);
    this.#requireKnown(name, seen);
    const obstacles = [...(await groupObstacles(parts, seen, name)), ...(await roleObstacles(parts, seen, name))];
    const ids = seen.own.flatMap((group) => serversOf(group, name));
    const servers = parts.groups().flatMap((group) => group.servers().filter(({ id }) => ids.includes(id)));
    // The address of its HTTP API, if this host can reach it.
    const http = servers.find((server) => server.http !== null)?.http ?? null;
    const [stop, discardDisk] = [stopVerdict(obstacles, 'stop'), stopVerdict(obstacles, 'discard-disk')];
    const verdicts: Verdicts = { stop, discardDisk, checked: groupsOf(seen).map((group) => group.name) };
    const allowed = { mayStop: stop === 'yes', mayDiscardDisk: discardDisk === 'yes' };
    return asDocument('node.check-stop', { name, http, ...allowed, ...verdicts, obstacles });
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
      this.#requireKnown(name, await survey(parts));
      throw nodeError('NODE_NOT_THIS_ONE', { context: { name, self: parts.name } });
    }
    let left = await this.#retirement.want(!cancel);
    if (!cancel && isRetired(left)) {
      // Its disk may have data that no vote stands for.
      const obstacles = await groupObstacles(parts, await survey(parts), name);
      left = { ...left, waitsFor: obstacles.map(({ of, reason }) => `${of}: ${reason}`) };
    }
    const state = cancel ? 'cancelled' : isRetired(left) ? 'retired' : 'retiring';
    return asDocument('node.retire', { name, state, ...left } as const);
  }

  /**
   * Removes a node that does not run from the groups of this node, and from the lists of all members.
   * @throws GrpError NODE_UNKNOWN, NODE_STILL_RUNS, and as a change of a group's servers
   */
  async forget(name: string) {
    const { name: self, groups, membership } = this.#parts;
    const seen = await survey(this.#parts);
    this.#requireKnown(name, seen);
    const heard = groupsOf(seen).flatMap(({ reports }) => reports.filter(({ ageMs }) => ageMs <= reportAgeMaxMs));
    const living = membership === undefined ? [] : livingMembers(membership).map((member) => member.name);
    if ([self, ...heard.map(({ node }) => node), ...living].includes(name))
      throw nodeError('NODE_STILL_RUNS', { context: { name } });
    const removed: string[] = [];
    const left: { readonly group: string; readonly reason: string }[] = [];
    for (const group of groupsOf(seen)) {
      const steps = serversOf(group, name).map((id) => ({ type: 'remove', id }) as const);
      const server = group.reports.find(({ state }) => state === 'member')?.node;
      if (group.doubt !== undefined) left.push({ group: group.name, reason: group.doubt.reason });
      else if (steps.length === 0) continue;
      else if (!seen.own.includes(group)) left.push({ group: group.name, reason: `run the command on ${server}` });
      else {
        await new RaftRequests(groups).change(group.name, { steps });
        removed.push(group.name);
      }
    }
    // While a group still has the node, operators must go on seeing it.
    if (left.length === 0) membership?.forget?.(name);
    return asDocument('node.forget', { name, removed, left });
  }

  /** Says that this node retires. */
  warning(): Impaired | undefined {
    return this.#retirement.warning();
  }

  /** Ends the work in the background. */
  close(): void {
    this.#retirement.close();
  }

  #requireKnown(name: string, seen: Survey): void {
    const named = groupsOf(seen).flatMap(({ servers, reports }) => [
      ...[...servers.voters, ...servers.learners].map(nodeOfServer),
      // A seed that has been silent since it left the group is no node of the cluster.
      ...reports.flatMap(({ node, ageMs, state }) => (ageMs === Infinity && state !== 'foreign' ? [] : node)),
    ]);
    const known = new Set([this.#parts.name, ...this.#parts.members(), ...named]);
    // A group without a leader may have servers that are not known here.
    if (known.has(name) || seen.own.some(({ doubt }) => doubt !== undefined)) return;
    throw nodeError('NODE_UNKNOWN', { context: { name, nodes: [...known].toSorted().join(', ') } });
  }
}
