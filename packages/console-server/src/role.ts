// Assembles the console when a node opens the role. index.ts loads this file on demand.
//
// The console has four main parts:
// - `ClusterView` asks all nodes for their "documents", the JSON responses of their status routes.
// - `ClusterEvents` merges the live events of all nodes into one stream.
// - The peer channel carries such requests over a port that the cluster uses anyway, because another node's HTTP API is
//   often not reachable.
// - The `Overview` derives the cluster's problems and incidents from the documents.
//
// The role also supplies the host's stop check with the other nodes' reports (`groupReports` and `diskOf`). See
// docs/adr/0017-nodes-judge-the-cluster.md.
import type { Socket } from 'node:net';
import { resolve } from 'node:path';
import { invariant } from '@grp/core';
import { isLoopback, defined } from '@grp/core/internal';
import type { RunningRole } from '@grp/host';
import { diskContents, type InternalRoleContext } from '@grp/host/internal';
import { httpApi } from '@grp/http-server';
import { PageFiles, pageRoutes } from '@grp/http-server/api';
import { clusterModel } from './cluster/cluster-model.ts';
import { ClusterEvents } from './cluster/cluster-events.ts';
import { askedMax, ClusterView } from './cluster/cluster.ts';
import { readFigures } from './history/figures.ts';
import { diskOf, groupReports } from './cluster/group-reports.ts';
import type { ConsoleOptions } from './options.ts';
import { createOverview } from './overview.ts';
import { openPeerChannel } from './cluster/peer-channel.ts';
import { peerOfMember, peerOfRole, peersOfGroup, urlOf, type PeerAddress } from './cluster/peers.ts';
import { positionsOf, watchPositions } from './health/progress.ts';
import { clusterEventRoutes, clusterRoutes, localDocuments } from './routes.ts';

/** Starts a node's console. Its routes and web page are registered later, when the host calls `routes`. */
export function openConsoleRole(
  context: InternalRoleContext,
  { page, dfsReplicas }: ConsoleOptions,
): RunningRole<undefined> {
  const { options, clock, token, host } = context;
  const { tokens } = context.clients;
  const admission = { token, readers: () => tokens.secretsWith('read'), name: () => context.name, clock };
  const { events: hub, history } = host;
  const { config, keyring, clientCa, given } = options;
  const { eventClientsMax } = config;
  const api = context.service(httpApi);
  invariant(api !== undefined, 'the HTTP API is opened before the roles that need it');
  const { app } = api;
  const { name } = admission;
  const self = () => ({ name: context.name, http: api.url });
  const peers = (): readonly PeerAddress[] => peersOf(context);
  const groups = (): readonly string[] => host.groups().map((group) => group.name);
  // These settings become the document `node.settings`. The commands that the console suggests need the two paths, and
  // the health check of the file store needs `dfsReplicas`.
  const { keyFile, tokenFile } = given;
  const settings = { keyFile: keyFile && resolve(keyFile), tokenFile: tokenFile && resolve(tokenFile), dfsReplicas };
  const get = (url: string) => app.inject({ url, headers: defined({ authorization: token() && `Bearer ${token()}` }) });
  const [ports, label] = [host.statusStreams, given.label];
  const needsCertificate = clientCa !== undefined;
  const channel = openPeerChannel({ ...admission, ports, label, keyring, needsCertificate, tokens, get, hub });
  const local = async (requestToken: string | undefined) => ({
    ...(await localDocuments(app, { clock, token: requestToken, groups: groups() })),
    'node.settings': settings,
  });
  const cluster = new ClusterView({ clock, channel, peers, self, local });
  const events = new ClusterEvents({ clock, config, hub, self, peers, channel });
  // The page fails over to another node if this one stops, so its content security policy must allow these URLs.
  const others = (): readonly string[] =>
    peers()
      .slice(0, askedMax)
      .flatMap((peer) => urlOf(peer, context.clients.listener('http').schemeAt(peer.host)) ?? []);
  history.sample(() => readFigures(host.registry));
  const positions = watchPositions(clock, () => positionsOf(host));
  return {
    status: () => ({
      earlierPositions: positions.earlier(),
      isApiLocal: isLoopback(options.http.host),
      isApiSecure: api.isSecure,
    }),
    routes() {
      const disk = () => diskContents(context.dataDir?.folder);
      const overview = createOverview({ cluster, clock, history, name, get });
      const recording = given.record;
      const listener = context.clients.listener('http');
      // A node that needs no credentials refuses all changes from web pages.
      const mayChange = (socket: Socket, sent: string | undefined): boolean =>
        tokens.isNeeded && (listener.isKeyHolder(socket) || tokens.refusalOf(sent, 'write') === undefined);
      clusterRoutes(app, { ...admission, mayChange, cluster, overview, groups, disk, hub, eventClientsMax, recording });
      clusterEventRoutes(app, events, eventClientsMax);
      if (page !== undefined) pageRoutes(app, new PageFiles(page), { others });
    },
    groupReports: async () => groupReports(clusterModel({ nodes: await cluster.nodes(token()) }, clock.wallMs())),
    diskOf: async (node) => diskOf(await cluster.nodes(token()), node),
    close() {
      positions.stop();
      events.close();
    },
  };
}

/**
 * Lists the other nodes. They come from the SWIM membership or, on a node without SWIM, from the peers that its roles
 * know. In both cases, the servers of this node's Raft groups are added.
 */
function peersOf({ name: self, membership, options, host }: InternalRoleContext): readonly PeerAddress[] {
  const servers = host.groups().flatMap((group) => peersOfGroup(group));
  const members = membership?.members().filter(({ id }) => id !== membership.self.id);
  const ofRoles = (): readonly PeerAddress[] =>
    [...options.ports].flatMap(
      ([role, { offset }]) =>
        host.roles
          .get(role)
          ?.peers?.()
          .map((peer) => peerOfRole(peer, offset)) ?? [],
    );
  const nonMembers = new Map(
    [...(members === undefined ? ofRoles() : []), ...servers].map((peer) => [peer.name, peer]),
  );
  // Keep only the nodes that the membership does not list. For example, after this node restarts, the membership does
  // not know a Raft server that has been down ever since.
  for (const name of [self, ...(members ?? []).map((member) => member.name)]) nonMembers.delete(name);

  // Only the first `askedMax` nodes are asked, so members that are down or have left come last.
  const having = (...statuses: readonly string[]): readonly PeerAddress[] =>
    members?.filter(({ status }) => statuses.includes(status)).map(peerOfMember) ?? [];
  return [...having('alive', 'suspect'), ...nonMembers.values(), ...having('down'), ...having('left')];
}
