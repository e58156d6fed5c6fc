// The role swim, which gives a node its member list and failure detection. The SWIM protocol itself is in @grp/swim.
// This file connects it to the host: to the network, the data directory, the event stream, the metrics and the HTTP
// API.
//
// The host calls `openSwimRole`, which creates the member. `start` then joins the cluster through the seeds (the
// addresses given with `--join`), and `stop` leaves it. If the node has a data directory, it saves its peers' addresses
// there, so that it can rejoin after a restart even if its seeds are down.
//
// The member advertises the ports of the node's other roles in its tag `ports`. This is how those roles find their
// counterparts on other nodes.
import type { GrpError } from '@grp/core';
import { causeText, defined, callNow, settlesWithin } from '@grp/core/internal';
import { serve, type Registry, type RoleStop, type RunningRole, type Unready } from '@grp/host';
import { byLabel, nodeError, type Sample } from '@grp/host/api';
import {
  readKeyFile,
  advertisedPort,
  defaultPort,
  livingMembers,
  loadPeers,
  openPeersFile,
  type Peer,
  type InternalRoleContext,
} from '@grp/host/internal';
import { createSwim, type Swim, type SwimEvent, Joiner } from '@grp/swim/internal';
import { requireUnlisted } from '@grp/transport-udp/internal';
import type { SwimRoleOptions } from './options.ts';
import { portsTag } from './ports-tag.ts';
import { noteMemberEvent, tapDatagrams } from './record.ts';
import { swimApi } from './routes.ts';
import { swimEventBody, SwimRequests } from './swim-requests.ts';

/** Limits both the stored addresses that a restarted node contacts, and the departed Raft servers that it stores. */
const rememberedMax = 16;
const peersFile = 'peers.json';

/** Creates the member and returns the role's hooks. The member does not run until `start` is called. */
export async function openSwimRole(
  context: InternalRoleContext,
  roleOptions: SwimRoleOptions,
): Promise<RunningRole<Swim>> {
  const { options, clock, random, logger, publish, recorder } = context;
  const swim = createMember(context, roleOptions);
  const stored = await loadPeers(context, peersFile);
  const peers = openPeersFile(context, peersFile, peersToStore(context, swim, stored));
  // The joiner contacts the seeds, retries if they are silent, and decides when the node is ready.
  const joiner = new Joiner({
    swim,
    seeds: options.seeds,
    remembered: rememberedSeeds(context, swim, stored),
    wasMember: stored.length > 0,
    clock,
    random: random.fork('join'),
    logger,
    logPrefix: 'node',
    config: options.config,
    expect: options.given.expect,
    resolve: (seeds) => context.parts.resolveSeeds(seeds, { defaultPort }),
    aliases: context.seedAliases,
    onJoined: context.noteReady,
    onFatal: context.fail,
  });
  const eventCounts: Record<string, number> = {};

  const unsubscribe = swim.on((event) => {
    eventCounts[event.type] = (eventCounts[event.type] ?? 0) + 1;
    const body = swimEventBody(event);
    if (recorder !== undefined) noteMemberEvent(recorder, body);
    publish(body);
    peers?.changed();
    joiner.noteMembers();
    const error = fatalErrorOf(event);
    if (error !== undefined) context.fail(error);
  });

  return {
    service: swim,
    async start() {
      swim.start();
      await joiner.start();
    },
    async stop(how) {
      joiner.stop();
      // Save the peers before leaving, because the member list is empty afterwards.
      await peers?.close();
      await stopMember(context, swim, how);
      unsubscribe();
    },
    ready: () => joiner.ready && swim.health().unreachedAt === undefined,
    notReady: () => notReady(swim, joiner, options.seeds),
    // The host asks `joined` whether the cluster was found, and calls `noteJoined` if it found it without a seed.
    joined: () => joiner.ready,
    noteJoined: () => (joiner.ready ? undefined : joiner.noteJoined()),
    routes: (app) =>
      serve(app, swimApi, new SwimRequests({ swim, config: options.config, onJoined: () => joiner.noteJoined() })),
    metrics: (registry) => swimMetrics(swim, eventCounts, registry),
  };
}

/**
 * Explains why the node is not ready, or returns undefined if it is. `unreachedAt` is this node's advertised address,
 * and is set only if the others respond to its probes but cannot reach it there.
 */
function notReady(swim: Swim, joiner: Joiner, seeds: readonly string[]): Unready | undefined {
  const { unreachedAt } = swim.health();
  if (unreachedAt !== undefined) {
    return {
      code: 'unreached',
      reason: `no other member reaches this node at the address that it advertises, ${unreachedAt}: it is down in their lists`,
    };
  }
  if (joiner.ready) return undefined;
  return seeds.length === 0
    ? { code: 'starting', reason: 'the membership has not started' }
    : { code: 'no-seed', reason: `no seed has responded yet (${seeds.join(', ')})` };
}

/** Creates the SWIM member on the node's network. The option `create` replaces `createSwim`. */
function createMember(
  context: InternalRoleContext,
  { tags: ownTags, config, create = createSwim }: SwimRoleOptions,
): Swim {
  const { name, options, ports, parts, clock, random, logger, recorder } = context;
  // `given` holds the options as the user passed them.
  const { given, keyring } = options;
  const { label, preset, keyFile } = given;
  const { transport, streams, meter } = context.network();
  const advertised = Object.entries(ports).map(([role, port]) => [role, advertisedPort(options, role, port)] as const);
  const tags = { ...ownTags, ...defined({ ports: portsTag(Object.fromEntries(advertised)) }) };
  return callNow('The option create', () =>
    create(
      {
        // A node that was started with `record` also writes its datagrams to the recording.
        transport: recorder === undefined ? transport : tapDatagrams(transport, recorder, keyring !== undefined),
        streams,
        meter,
        clock,
        random: random.fork('swim'),
        logger,
        keyring,
        ...(keyFile !== undefined && {
          beforeKeyRemoval: (key: Uint8Array) => requireUnlisted(keyFile, key, readKeyFile),
        }),
        resolve: (seeds) => parts.resolveSeeds(seeds, { defaultPort }),
      },
      { name, tags, label, preset, config, onError: given.onError },
    ),
  );
}

/**
 * Stops the member, after leaving the cluster if `how` asks for that. If the leave takes too long or is cancelled, the
 * member stops anyway, which the others may see as a crash.
 */
async function stopMember({ clock, logger }: InternalRoleContext, swim: Swim, how: RoleStop): Promise<void> {
  const { leave, timeoutMs, signal } = how;
  if (leave) {
    try {
      const left = await settlesWithin(clock, swim.leave({ timeoutMs }), { ms: timeoutMs, signal });
      if (!left) logger.log('warn', 'node.leave-cut-short', { timeoutMs });
    } catch (cause) {
      // This also happens if the node was not started or has already stopped.
      logger.log('debug', 'node.leave-failed', { message: causeText(cause) });
    }
  }
  swim.stop();
}

function livingPeers(swim: Swim): readonly Peer[] {
  const { self } = swim;
  const others = livingMembers(swim).filter(({ name }) => name !== self.name);
  return others.map(({ name, address }) => ({ name, address }));
}

/**
 * Returns the function that lists the peers to store for the next start. These are the live members, plus earlier peers
 * that are gone but may still be servers of a Raft group.
 *
 * For example, a, b and c are Raft servers, and b and c were each stopped while the other was down. If they stored only
 * live members, each would know only a. With a down, they could not find each other, although they are a majority.
 */
function peersToStore({ host }: InternalRoleContext, swim: Swim, stored: readonly Peer[]): () => readonly Peer[] {
  let known = stored;
  const mayBeServer = (name: string): boolean =>
    host.groups().some(({ server: { manager } }) => {
      // The list is empty until the group has opened its log. Until then, any peer may be a server.
      const servers = manager.servers();
      return servers.length === 0 || servers.some((id) => manager.nodeOf(id) === name);
    });

  return () => {
    const living = livingPeers(swim);
    // An empty list leaves the file unchanged, so an isolated node does not forget its cluster.
    if (living.length === 0) return [];
    const names = new Set(living.map(({ name }) => name));
    known = [...living, ...known.filter(({ name }) => !names.has(name) && mayBeServer(name)).slice(0, rememberedMax)];
    return known;
  };
}

/** Returns the stored addresses to try in addition to the seeds. */
function rememberedSeeds(context: InternalRoleContext, swim: Swim, stored: readonly Peer[]): string[] {
  const known: ReadonlySet<string> = new Set([swim.self.address, ...context.options.seeds]);
  const addresses = stored.map(({ address }) => address);
  return addresses.filter((address) => !known.has(address)).slice(0, rememberedMax);
}

/**
 * Returns the error with which the node must stop if the event means that swim has stopped itself. That happens when
 * another member has this node's name, or after a bug in swim.
 */
function fatalErrorOf(event: SwimEvent): GrpError | undefined {
  if (event.type === 'conflict') {
    return nodeError('SWIM_NAME_TAKEN', { context: { name: event.name, address: event.address } });
  }
  if (event.type !== 'fault' || event.code !== 'SWIM_BUG') return undefined;
  return nodeError('NODE_FAILED', { context: { problem: event.message.split('\n', 1)[0] ?? '' } });
}

const statuses = ['alive', 'suspect', 'down', 'left'] as const;

/**
 * Registers the metrics of a member. Their cardinality is bounded, because all label values come from fixed lists or
 * from counters with a limited number of keys.
 * @param events the number of events so far, by type
 */
export function swimMetrics(swim: Swim, events: Readonly<Record<string, number>>, registry: Registry): void {
  const byDirection = (received: number, sent: number, labels: Sample[0] = {}): readonly Sample[] => [
    [{ direction: 'in', ...labels }, received],
    [{ direction: 'out', ...labels }, sent],
  ];
  registry.add(() => swim, {
    grp_swim_members: [
      'Members known to this node, itself included, by status.',
      () => {
        const members = swim.members();
        return statuses.map((status) => [{ status }, members.filter((member) => member.status === status).length]);
      },
    ],
    grp_swim_events_total: [
      'Membership changes, user events, queries and faults seen, by type.',
      () => byLabel('type', events),
    ],
  });
  registry.add(() => swim.health(), {
    grp_swim_health_score: [
      'Local health (Lifeguard): 0 is good, 8 means that this node is overloaded or disconnected.',
      ({ score }) => score,
    ],
    grp_swim_broadcasts_queued: ['Pieces of news waiting to be passed on.', ({ broadcastsQueued }) => broadcastsQueued],
  });
  const since = 'since the start or the last reset.';
  registry.add(() => swim.bandwidth(), {
    grp_swim_datagram_bytes_total: [
      `Bytes of datagrams with IP and UDP headers, ${since}`,
      ({ total }) => byDirection(total.bytesIn, total.bytesOut),
    ],
    grp_swim_datagrams_total: [`Datagrams, ${since}`, ({ total }) => byDirection(total.packetsIn, total.packetsOut)],
    grp_swim_stream_bytes_total: [
      `Bytes on streams without TCP and IP headers, ${since}`,
      ({ streams }) => byDirection(streams.bytesIn, streams.bytesOut),
    ],
    grp_swim_messages_total: [
      `Messages by type, on datagrams and streams, ${since}`,
      ({ messages }) =>
        messages.flatMap(({ type, packetsIn, packetsOut }) => byDirection(packetsIn, packetsOut, { type })),
    ],
    grp_swim_dropped_total: [
      'Datagrams, messages and streams refused or lost on purpose, by reason.',
      ({ dropped }) => byLabel('reason', dropped),
    ],
  });
}
