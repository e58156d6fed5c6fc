// What happens before a node goes: whether it may, and the handover of its votes and its data.
import { nodeOfServer } from '@grp/core';
import { allVoters } from '@grp/raft/protocol';
import { asDocument } from '../api/documents.ts';
import { nodeError } from '../errors.ts';
import { isRoleReady, type RunningRole } from '../running-role.ts';
import type { HostedGroup } from './hosted-group.ts';

/** Why a node must not go yet. */
export interface StopObstacle {
  /** The raft group or the role that needs the node. */
  readonly of: string;
  /** `stop`: it must keep running. `discard-disk`: it may stop, but its disk is still needed. */
  readonly against: 'stop' | 'discard-disk';
  readonly reason: string;
  /** After about this time, the obstacle ends by itself; null: it needs an operator, or the time is not known. */
  readonly waitMs: number | null;
}

/** `grp.node.check-stop/1` */
export type StopCheckDocument = Awaited<ReturnType<Departure['check']>>;

/** `grp.node.retire/1` */
export type RetireDocument = Awaited<ReturnType<Departure['retire']>>;

interface DepartureParts {
  /** The name of this node. */
  readonly name: string;
  readonly groups: () => readonly HostedGroup[];
  readonly roles: ReadonlyMap<string, RunningRole>;
  /** The names of the other nodes, as far as the membership knows them. */
  readonly members: () => readonly string[];
}

/** The servers that a node has in a group. An old one may be left from a disk that it has lost. */
function serversOf(group: HostedGroup, name: string): readonly string[] {
  const own = group.serving ? group.raft.status().id : undefined;
  const nodeOf = (id: string): string =>
    id === own ? group.nodeName : (group.keeper.peer(id)?.facts.node ?? nodeOfServer(id));
  const ids = group.servers().flatMap(({ id }) => (nodeOf(id) === name ? id : []));
  const running = ids.filter((id) => group.keeper.running().includes(id));
  return running.length > 0 ? running : ids;
}

/** The requests of the HTTP API about a node that is to go. */
export class Departure {
  readonly #parts: DepartureParts;

  constructor(parts: DepartureParts) {
    this.#parts = parts;
  }

  /** Whether a node of this cluster may be stopped now, and its disk be given up. @throws GrpError NODE_UNKNOWN */
  async check(name: string = this.#parts.name) {
    const { groups, roles } = this.#parts;
    await Promise.all(groups().map(({ keeper }) => keeper.survey()));
    this.#requireKnown(name);
    const obstacles = groups().flatMap((group) => this.#voteObstacles(group, name));
    for (const [of, role] of roles) {
      // A role that cannot answer has a group that is an obstacle already.
      if (obstacles.length > 0 && !isRoleReady(role)) continue;
      for (const against of ['stop', 'discard-disk'] as const) {
        const found = (await role.obstacles?.(name, against)) ?? [];
        obstacles.push(...found.map(({ reason, waitMs = null }) => ({ of, against, reason, waitMs })));
      }
    }
    const mayStop = obstacles.every(({ against }) => against !== 'stop');
    const servers = groups().flatMap((group) =>
      group.servers().filter(({ id }) => serversOf(group, name).includes(id)),
    );
    // The address of its HTTP API, if this host can reach it.
    const http = servers.find((server) => server.http !== null)?.http ?? null;
    return asDocument('node.check-stop', { name, http, mayStop, mayDiscardDisk: obstacles.length === 0, obstacles });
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
    const { groups, roles } = this.#parts;
    this.#requireSelf(name);
    for (const { keeper } of groups()) {
      if (cancel) keeper.stay();
      else if (!keeper.isLeaving) void keeper.leave();
    }
    const moves = await Promise.all(
      Array.from(roles.values(), async (role) => role.retire?.(name, { isCancelled: cancel })),
    );
    const sum = (field: 'filesLeft' | 'bytesLeft'): number => moves.reduce((all, one) => all + (one?.[field] ?? 0), 0);
    const voting = groups().filter((group) => hasVote(group));
    const waitsFor = [
      ...voting.flatMap((group) => successorNeeded(group) ?? []),
      ...moves.flatMap((one) => one?.obstacle ?? []),
    ];
    const left = { votesLeft: voting.length, filesLeft: sum('filesLeft'), bytesLeft: sum('bytesLeft') };
    const isDone = waitsFor.length === 0 && Object.values(left).every((count) => count === 0);
    return asDocument('node.retire', {
      name,
      state: cancel ? 'cancelled' : isDone ? 'retired' : 'retiring',
      ...left,
      waitsFor,
    } as const);
  }

  #voteObstacles(group: HostedGroup, name: string): readonly StopObstacle[] {
    const of = group.name;
    const unready = group.notReady();
    if (
      !group.serving ||
      unready?.code === 'not-added' ||
      unready?.code === 'removed' ||
      unready?.code === 'unfounded'
    ) {
      const isOutside = unready?.code !== 'starting' && unready?.code !== 'recovering';
      if (name === this.#parts.name && isOutside) return [];
      const reason = `${this.#parts.name} cannot tell, because ${unready?.reason ?? 'it is starting'}`;
      return [{ of, against: 'stop', reason, waitMs: null }];
    }
    return serversOf(group, name).flatMap((id): StopObstacle[] => {
      const found = group.keeper.obstacleToStop(id);
      if (found === undefined) return [];
      // A server that does not run is stopped already, but the group may need it back.
      const against = group.keeper.running().includes(id) ? 'stop' : 'discard-disk';
      return [{ of, against, reason: found.reason, waitMs: found.waitMs ?? null }];
    });
  }

  #requireKnown(name: string): void {
    const { name: self, groups, members } = this.#parts;
    const servers = groups().flatMap((group) => group.servers().map(({ id }) => nodeOfServer(id)));
    const known = new Set([self, ...members(), ...servers]);
    if (known.has(name) || groups().some((group) => !group.serving || serversOf(group, name).length > 0)) return;
    throw nodeError('NODE_UNKNOWN', { context: { name, nodes: [...known].toSorted().join(', ') } });
  }

  #requireSelf(name: string): void {
    const { name: self } = this.#parts;
    if (name === self) return;
    this.#requireKnown(name);
    throw nodeError('NODE_NOT_THIS_ONE', { context: { name, self } });
  }
}

/** Whether the group may still count on the vote of this node's server. One that is starting may have a vote. */
function hasVote(group: HostedGroup): boolean {
  if (!group.serving) return ['starting', 'recovering'].includes(group.notReady()?.code ?? '');
  const { id, configuration, committedConfiguration } = group.raft.status();
  return (
    !group.isRemoved && [configuration, committedConfiguration.configuration].some((one) => allVoters(one).includes(id))
  );
}

/** What a retiring voter waits for if the group cannot take its vote by itself. */
function successorNeeded(group: HostedGroup): string | undefined {
  const unready = group.notReady();
  if (unready !== undefined) return `${group.name}: ${unready.reason}`;
  const { voters, learners } = group.raft.status().configuration;
  const spares = learners.filter((id) => !group.keeper.permanentLearners().includes(id));
  const canShrink = voters.length > group.votersMin;
  if (canShrink || spares.some((id) => group.keeper.running().includes(id))) return undefined;
  return `${group.name}: no other node can take its vote; start one`;
}
