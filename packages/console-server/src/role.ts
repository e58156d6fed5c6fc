import { resolve } from 'node:path';
import { defined, invariant } from '@grp/core';
import type { RoleContext, RunningRole } from '@grp/host';
import { diskContents } from '@grp/host/internal';
import { httpApi } from '@grp/http-server';
import { PageFiles, pageRoutes } from '@grp/http-server/api';
import { clusterModel } from './cluster/cluster-state.ts';
import { askedMax, ClusterEvents, ClusterView } from './cluster/cluster.ts';
import { readFigures } from './history/figures.ts';
import { diskOf, groupReports } from './cluster/group-reports.ts';
import type { ConsoleOptions } from './options.ts';
import { createOverview } from './overview.ts';
import { openPeerChannel } from './cluster/peer-channel.ts';
import {
  peerClient,
  peerListener,
  peerOfMember,
  peerOfRole,
  peersOfGroup,
  urlOf,
  type PeerAddress,
} from './cluster/peers.ts';
import { positionsOf, watchPositions } from './health/progress.ts';
import { clusterEventRoutes, clusterRoutes, localDocuments } from './routes.ts';

/** Opens the console of a node: its page, and the routes with data of the whole cluster. */
export function openConsoleRole(context: RoleContext, { page, dfsReplicas }: ConsoleOptions): RunningRole<undefined> {
  const { options, clock, token, host } = context;
  const { tokens } = context.clients;
  const admission = { token, readers: () => tokens.secretsWith('read'), name: () => context.name, clock };
  const { events: hub, history } = host;
  const { config, keyring, handshakes, given } = options;
  const { eventClientsMax } = config;
  const api = context.service(httpApi);
  invariant(api !== undefined, 'the HTTP API is opened before the roles that need it');
  const { app } = api;
  const { name } = admission;
  const self = () => ({ name: context.name, http: api.url });
  const peers = (): readonly PeerAddress[] => peersOf(context);
  const groups = (): readonly string[] => host.groups().map((group) => group.name);
  const isSealed = options.tls !== undefined;
  // Other nodes may require a client certificate.
  const tls = defined({ cert: options.tls?.cert, key: options.tls?.key, ca: options.trust });
  const client = peerClient(tls);
  // The console needs them to judge the file store, and for the commands that it offers.
  const { keyFile, tokenFile } = given;
  const settings = { keyFile: keyFile && resolve(keyFile), tokenFile: tokenFile && resolve(tokenFile), dfsReplicas };
  const get = (url: string) => app.inject({ url, headers: defined({ authorization: token() && `Bearer ${token()}` }) });
  const [ports, label] = [host.statusStreams, given.label];
  const channel = openPeerChannel({ ...admission, ports, label, keyring, handshakes, tokens, get, hub });
  const local = async (shown: string | undefined) => ({
    ...(await localDocuments(app, { clock, token: shown, groups: groups() })),
    'node.settings': settings,
  });
  const cluster = new ClusterView({ clock, ask: client.ask, channel, peers, self, local, isSealed });
  const events = new ClusterEvents({ clock, config, hub, self, peers, listen: peerListener(tls), channel, isSealed });
  // If this node stops, the page continues at another one.
  const others = (): readonly string[] =>
    peers()
      .slice(0, askedMax)
      .flatMap((peer) => urlOf(peer, isSealed ? 'https' : 'http') ?? []);
  history.sample(() => readFigures(host.registry));
  const positions = watchPositions(clock, () => positionsOf(host));
  return {
    status: () => ({ earlierPositions: positions.earlier() }),
    routes() {
      const disk = () => diskContents(context.dataDir?.folder);
      const overview = createOverview({ cluster, clock, history, name, get });
      const recording = given.record;
      clusterRoutes(app, { ...admission, cluster, overview, groups, disk, hub, eventClientsMax, recording });
      clusterEventRoutes(app, events, eventClientsMax);
      if (page !== undefined) pageRoutes(app, new PageFiles(page), { others });
    },
    groupReports: async () => groupReports(clusterModel({ nodes: await cluster.nodes(token()) }, clock.wallMs())),
    diskOf: async (node) => diskOf(await cluster.nodes(token()), node),
    close() {
      positions.stop();
      events.close();
      client.close();
    },
  };
}

/** The other nodes known from the membership, or else from its roles, and the servers of its Raft groups. */
function peersOf({ name: self, membership, options, host }: RoleContext): readonly PeerAddress[] {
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
  const further = new Map([...(members === undefined ? ofRoles() : []), ...servers].map((peer) => [peer.name, peer]));
  // After a restart, the membership does not list a server that has stayed away.
  for (const name of [self, ...(members ?? []).map((member) => member.name)]) further.delete(name);

  // Only the first nodes are asked, so former members come last.
  const having = (...statuses: readonly string[]): readonly PeerAddress[] =>
    members?.filter(({ status }) => statuses.includes(status)).map(peerOfMember) ?? [];
  return [...having('alive', 'suspect'), ...further.values(), ...having('down'), ...having('left')];
}
