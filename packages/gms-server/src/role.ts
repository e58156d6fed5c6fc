import { causeText, type Address, type Cancel, type GrpError } from '@grp/core';
import { nextTurn, settlesWithin, warn } from '@grp/core/edge';
import {
  createGroup,
  createHeartbeatDetector,
  type Group,
  type GroupHandle,
  type GroupStatus,
  type HeartbeatDetector,
  type Links,
  type StateTransfer,
} from '@grp/gms/portable';
import { lastVoteMs, machineOf } from '@grp/gms/internal';
import { Worker } from '@grp/gms/protocol';
import { serve, type Registry, type RoleContext, type RoleStop, type Router, type RunningRole } from '@grp/host';
import { byLabel, EventHub, streamEvents, type NodeEventBody } from '@grp/host/api';
import { encrypted, inQuery, loadPeers, openPeersFile, type Peer, type PeersFile } from '@grp/host/internal';
import { createLinks, sealTransport } from '@grp/link';
import { swim } from '@grp/swim-server';
import { gmsServerConfig } from './config.ts';
import { FormerMembers } from './former-members.ts';
import { GroupJoiner, groupSeeds } from './joiner.ts';
import type { GmsRoleOptions } from './options.ts';
import { noteGroupEvent, skipGroupLog, tapLinks } from './record.ts';
import { gmsApi, messageBody, tailLines, viewBody, type GmsRouteOptions } from './routes.ts';

/** The context of the role, with its own options. */
interface GmsContext extends RoleContext {
  readonly own: GmsRoleOptions;
}

const defaultGroup = 'default';
const rememberedMax = 64;
/** The last vote takes a few round trips, even if no time is left. The host waits that much longer. */
const leaveMsMin = 400;
// Remembered members are no quorum: the others may run the group behind a partition. So the operator decides.
const joinOnlyAdvice =
  'a node with only --join creates no multicast group: start its seed, or restart the running nodes with --expect and their number';
const expectAdvice = 'start the other nodes, or restart the running ones with a lower --expect';

/**
 * Connects a group with its port, swim's failure detector, the seeds, the event stream, the metrics and the HTTP API.
 */
export async function openGmsRole(host: RoleContext, own: GmsRoleOptions): Promise<RunningRole<Group>> {
  const context = { ...host, own };
  const { options, clock, recorder } = context;
  if (recorder !== undefined) skipGroupLog(recorder);
  const { group: name = defaultGroup, delivery = 'agreed' } = own;
  const { expect = 1 } = options.given;
  const worker = new Worker();
  const member = createMember(context, worker);
  const { group } = member;
  const others = () => group.view?.members.filter(({ id }) => id !== group.self.id) ?? [];
  const remembered = await rememberedPeers(context);
  const peers = openPeersFile(context, peersFileOf(context), others);
  const former = new FormerMembers(context, group, remembered.members);
  const seeds = groupSeeds(
    context,
    { members: () => former.remembered, nodes: remembered.nodes },
    () => group.self.address,
  );
  const joiner = new GroupJoiner(context, group, seeds);
  const counts: GmsCounts = { deliveries: 0, deliveredBytes: 0, views: 0, yields: 0 };
  const tail = new EventHub(clock, options.config, tailLines);
  const cancels = [...followGroup(context, { group, worker, peers, counts, tail }), former.close];
  const lacksGroup = (): boolean => joiner.isJoinOnly && !joiner.isJoined && !group.isGroupFound;
  return {
    start: () => joiner.start(),
    async stop(how) {
      joiner.stop();
      await peers?.close(); // before the leave, because the member list is empty afterwards
      await stopMember(context, group, how);
      for (const cancel of cancels) cancel();
      tail.close();
      await member.close();
    },
    service: group,
    peers: () => [...(group.view?.members ?? []), ...former.recent()], // the console asks only the first ones
    hearsPeer: (peer) => former.hears(peer),
    forgetPeer: (peer, { isDeclaredDead }) => former.forget(peer, isDeclaredDead),
    warning: () => slowMember(group, clock.now()),
    ready: () => joiner.isJoined && group.trouble === undefined,
    notReady() {
      const { status, trouble } = group;
      if (trouble === undefined) return undefined;
      // A member that has left the view does not explain why the others wait.
      const isWaitingForView = status === 'joined' || machineOf(group).isMinority;
      const silent = member
        .silentPeers()
        .filter((peer) => !isWaitingForView || machineOf(group).peers.includes(peer))
        .slice(0, silentNamedMax);
      const reason = silent.length === 0 ? trouble : `${trouble}; no response over UDP from ${silent.join(', ')}`;
      if (lacksGroup()) return { code: 'group', reason: `${reason}; ${joinOnlyAdvice}` };
      if (expect > 1 && !joiner.isJoined && remembered.members.length > 0) {
        return { code: 'group', reason: `${reason}; ${expectAdvice}` };
      }
      return { code: status === 'joined' ? 'lagging' : 'group', reason };
    },
    joined: () => member.hasHeardOthers(),
    lacksGroup,
    routes: (app) =>
      gmsRoutes(app, {
        facts: { group, worker, name, delivery, quorum: own.quorum },
        tail,
        tailClientsMax: options.config.eventClientsMax,
        multicastTimeoutMs: gmsServerConfig.resolve(own.config).multicastTimeoutMs,
        crash: (afterSends) => group.crashAfterSends(afterSends, () => process.kill(process.pid, 'SIGKILL')),
      }),
    metrics: (registry) => gmsMetrics(group, counts, registry),
  };
}

const silentNamedMax = 3;

function slowMember(group: GroupHandle, now: number) {
  const problem = machineOf(group).slowMemberAt(now);
  return problem === undefined ? undefined : { code: 'slow-peer', reason: `${problem}; check its network` };
}

interface Followed {
  readonly group: GroupHandle;
  readonly worker: Worker;
  readonly peers: PeersFile;
  readonly counts: GmsCounts;
  readonly tail: EventHub;
}

/** Passes the events of the group to the event stream, the metrics and the log. */
function followGroup(context: GmsContext, { group, worker, peers, counts, tail }: Followed): readonly Cancel[] {
  const { logger, recorder } = context;
  const publish = (event: NodeEventBody): void => {
    if (recorder !== undefined) noteGroupEvent(recorder, event);
    context.publish(event);
  };
  return [
    group.on('message', (delivery) => {
      worker.deliver(delivery.payload);
      counts.deliveries++;
      counts.deliveredBytes += delivery.payload.length;
      const body = messageBody(delivery, { colour: worker.hex, founding: group.foundingId });
      publish(body);
      tail.publish(body);
    }),
    group.on('view', ({ view, joined, gone }) => {
      counts.views++;
      peers?.changed();
      publish(viewBody(view, joined, gone));
      context.noteReady();
    }),
    group.on('blocked', ({ reason }) => {
      if (reason === 'minority') logger.log('warn', 'gms.blocked', { reason, why: group.trouble ?? '' });
      publish({ noun: 'gms', type: 'blocked', reason });
    }),
    group.on('unblocked', ({ view }) => {
      publish({ noun: 'gms', type: 'unblocked', view: view.id });
      context.noteReady();
    }),
    group.on('excluded', ({ view }) => {
      logger.log('warn', 'gms.excluded', { view });
      const body = { noun: 'gms', type: 'excluded', view } as const;
      publish(body);
      tail.publish(body);
    }),
    group.on('yielded', ({ view, to }) => {
      counts.yields++;
      publish({ noun: 'gms', type: 'yielded', view, to });
    }),
  ];
}

/** Nodes before 0.1.0 may have stored only the members of swim. */
async function rememberedPeers(context: GmsContext) {
  const read = async (file: string): Promise<readonly Peer[]> =>
    (await loadPeers(context, file)).slice(0, rememberedMax);
  const members = await read(peersFileOf(context));
  const isUnknown = members.length === 0 && context.membership !== undefined;
  const nodes = isUnknown ? await read('peers.json') : [];
  return { members, nodes: nodes.map(({ address }) => address) };
}

/** The file with the members of the group for the next start. */
function peersFileOf({ own }: GmsContext): string {
  return `gms-peers-${encodeURIComponent(own.group ?? defaultGroup).slice(0, 100)}.json`;
}

function createMember(context: GmsContext, worker: Worker) {
  const { name, id, own, clock, random, logger, recorder } = context;
  const ownLinks = createLinks({
    ...carriersOf(context),
    clock,
    random: random.fork('gms-links'),
    logger,
    defer: nextTurn,
    config: { announcesAddress: true, ...own.link },
  });
  const judge = detectorOf(context, ownLinks);
  const { detector } = judge;
  const links = recorder === undefined ? judge.links : tapLinks(judge.links, recorder);
  const group = createGroup(
    { links, detector, clock, random: random.fork('gms'), logger, defer: nextTurn },
    {
      name,
      id,
      group: own.group ?? defaultGroup,
      label: context.options.given.label ?? '',
      delivery: own.delivery ?? 'agreed',
      quorum: own.quorum,
      config: own.member,
      onError: (error) => onMemberError(context, error),
      state: workerState(worker),
      hasUniqueNames: true,
    },
  );
  return {
    group,
    hasHeardOthers: (): boolean => ownLinks.stats().peers.some(({ messagesDelivered }) => messagesDelivered > 0),
    /** The addresses that do not respond to the greeting of a link. */
    silentPeers: (): readonly Address[] =>
      ownLinks
        .stats()
        .peers.flatMap(({ peer, state }) => (state === 'greeting' ? peer : []))
        .toSorted(),
    async close(): Promise<void> {
      await group.close();
      judge.stop();
      await ownLinks.close();
    },
  };
}

/** When all nodes stop together, an unconfirmed leave is normal. So it only goes to the log. */
function onMemberError({ options, logger }: GmsContext, error: GrpError): unknown {
  const { onError = warn } = options.given;
  if (error.code !== 'GMS_LEAVE_UNCONFIRMED') return onError(error);
  return logger.log('warn', 'gms.leave-failed', { message: error.message });
}

/** The role's datagrams and streams, encrypted if the node has a key. */
function carriersOf(context: GmsContext) {
  const { options, logger } = context;
  const { transport, streams } = context.network();
  const { keyring } = options;
  if (keyring === undefined) return { transport, streams };
  const onUnopened = (from: string): void => logger.log('debug', 'gms.unopened', { from });
  const sealed = sealTransport({ transport, keyring, onUnopened });
  return { transport: sealed, streams: encrypted(context, streams) };
}

/** Uses swim as failure detector if the node has it; otherwise, heartbeats over the group's own links. */
function detectorOf({ service, id, clock, own }: GmsContext, links: Links) {
  const member = service(swim);
  if (member !== undefined) return { detector: member, links, stop: () => {} };
  const detector: HeartbeatDetector = createHeartbeatDetector({ links, id, clock, config: own.heartbeat ?? {} });
  return { detector, links: detector.links, stop: () => detector.close() };
}

function workerState(worker: Worker): StateTransfer {
  return {
    capture: () => [worker.capture()],
    async restore(chunks) {
      const parts: Uint8Array[] = [];
      for await (const chunk of chunks) parts.push(chunk);
      if (!worker.restore(Buffer.concat(parts))) throw new Error('this is no state of a worker');
    },
  };
}

/** Leaves the group. If this takes too long or is cancelled, stops like a crash. */
async function stopMember({ clock, logger }: GmsContext, group: GroupHandle, how: RoleStop): Promise<void> {
  const { leave, timeoutMs, signal } = how;
  if (!leave || machineOf(group).isMinority) return; // a member that still joins may count for the majority
  try {
    const leaving = group.leave({ timeoutMs: timeoutMs - Math.min(lastVoteMs, timeoutMs / 2), signal });
    const left = await settlesWithin(clock, leaving, { ms: Math.max(timeoutMs, leaveMsMin), signal });
    if (!left) logger.log('warn', 'gms.leave-cut-short', { timeoutMs });
  } catch (cause) {
    logger.log('warn', 'gms.leave-failed', { message: causeText(cause) });
  }
}

/** `/v1/gms/…`. `tail` returns delivered messages as lines. They are also in `/v1/events`. */
export function gmsRoutes(app: Router, options: GmsRouteOptions): void {
  const { tail, tailClientsMax: max } = options;
  serve(app, gmsApi, options);
  const config = { summary: 'Follow the delivered messages, one line of JSON for each', right: 'read' } as const;
  app.get('/v1/gms/tail', { ...inQuery({}), exposeHeadRoute: false, config }, async (_request, reply) => {
    streamEvents(reply, { subscribe: (sink) => tail.subscribe(sink, undefined), max, format: tail.format });
  });
}

/** What has happened here since the start. */
interface GmsCounts {
  deliveries: number;
  deliveredBytes: number;
  views: number;
  yields: number;
}

const statuses: readonly GroupStatus[] = ['joining', 'joined', 'blocked', 'excluded', 'left', 'closed'];

/** The metrics of one member of a group. */
function gmsMetrics(group: GroupHandle, counts: GmsCounts, registry: Registry): void {
  registry.add(() => group, {
    grp_gms_view: ['Id of the view in force here; 0 before the first.', ({ view }) => view?.id ?? 0],
    grp_gms_members: ['Members of the view in force here.', ({ view }) => view?.members.length ?? 0],
    grp_gms_leader: [
      '1 where this node leads the multicast group.',
      (own) => Number(own.view?.members[0]?.id === own.self.id),
    ],
    grp_gms_status: [
      '1 for the status this member has, 0 for the others.',
      (own) => statuses.map((status) => [{ status }, own.status === status ? 1 : 0]),
    ],
    grp_gms_dropped_total: [
      'Messages that were dropped, by reason, such as "another cluster".',
      (own) => byLabel('reason', own.figures().dropped),
    ],
    grp_gms_sequence: ['Number of the last message delivered here.', ({ delivered }) => delivered.sequence],
  });
  registry.add(() => counts, {
    grp_gms_views_total: ['Views installed here since the start.', ({ views }) => views],
    grp_gms_yields_total: [
      'Times that the multicast group of this node was fenced by another one of the same name.',
      ({ yields }) => yields,
    ],
    grp_gms_deliveries_total: ['Messages delivered here since the start.', ({ deliveries }) => deliveries],
    grp_gms_delivered_bytes_total: ['Payload bytes delivered here since the start.', (own) => own.deliveredBytes],
  });
}
