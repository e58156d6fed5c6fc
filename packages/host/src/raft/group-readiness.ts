// Whether the server of a hosted Raft group is ready, and what the operator is told if it is not.
import type { Address, Millis } from '@grp/core';
import type { Founder, ManagedServer } from '@grp/raft/internal';
import type { Unready } from '../health/codes.ts';
import type { GroupParts } from './group-options.ts';
import {
  addCommand,
  aloneReason,
  barredReason,
  conflictReason,
  majorityWatch,
  silenceWatch,
  foreignServerWatch,
  withCommand,
  withRecoverAdvice,
} from './group-reports.ts';
import { setAsideCommand } from './identity.ts';

/** All that decides the readiness of a server. */
export interface Readiness {
  readonly parts: GroupParts;
  readonly server: ManagedServer;
  readonly founder: Founder;
  /** The address for other servers. */
  readonly address: Address;
  readonly watchMajority: ReturnType<typeof majorityWatch>;
  readonly watchSilence: ReturnType<typeof silenceWatch>;
  readonly watchForeignServers: ReturnType<typeof foreignServerWatch>;
  /** When the log was opened as that of a new server; undefined: it was not. */
  newSince?: Millis | undefined;
  /** `refusal` of the server with its command, as of the last poll. */
  refusal?: Unready | undefined;
  /** What the node was told last. */
  reported: { readonly isReady: boolean; readonly hasStarted: boolean; readonly isRemoved: boolean };
}

/** A new server that has found its group counts as started when it is ready, or after this time. */
const addedMs: Millis = 3_000;

/** The state before the server starts. */
export function newReadiness(parts: GroupParts, server: ManagedServer, founder: Founder, address: Address): Readiness {
  const { dataDir, logger } = parts;
  return {
    parts,
    server,
    founder,
    address,
    watchMajority: majorityWatch(server.group, dataDir.folder, logger),
    watchSilence: silenceWatch(server.group, logger),
    watchForeignServers: foreignServerWatch(server.group, dataDir.folder, logger),
    reported: { isReady: false, hasStarted: false, isRemoved: false },
  };
}

/** Why the server cannot serve now; undefined: it can. */
export function notReady(state: Readiness): Unready | undefined {
  const { parts, server } = state;
  if (state.refusal !== undefined) return state.refusal;

  const { group } = server;
  const waitsFor = server.status() === undefined ? state.founder.waitsFor : undefined;
  if (waitsFor !== undefined) return { code: 'unfounded', reason: waitsFor };

  const found = server.notReady();
  if (found === undefined) return undefined;
  if (server.status() !== undefined && server.isEmpty) {
    if (parts.options.given.neverVote === true && !server.manager.hasMetServer()) return barredReason(group);
    if (lacksGroup(state)) return aloneReason(group);
    if (isLogMissing(server)) return missingLogReason(group, parts.dataDir.folder);
    if (server.manager.finalId !== undefined) {
      return { code: 'not-added', reason: `it waits for the leader of the Raft group ${group} to add it` };
    }
  }

  const { leader, loss, recoveringVoters } = server.status() ?? {};
  const awaitsRepair = found.code === 'recovering' || (found.code === 'no-leader' && recoveringVoters !== undefined);
  if (awaitsRepair && leader === undefined) {
    return withRecoverAdvice(found, group, parts.dataDir.folder, loss !== undefined);
  }

  const id = server.identity?.id ?? '';
  return withCommand(found, { group, id, address: state.address, dataDir: parts.dataDir.folder });
}

/** Whether the running nodes know that the group exists, and all of them wait to be added to it. */
function isLogMissing({ manager }: ManagedServer): boolean {
  const views = manager.invitedPeers().map(({ view }) => view);
  const isKnown = manager.finalId !== undefined || views.some((view) => view?.groupId?.state === 'final');
  return isKnown && views.every((view) => view?.phase === 'new');
}

function missingLogReason(group: string, dataDir: string): Unready {
  const reset = `stop all nodes, and run this on each before you restore a backup or start them again: ${setAsideCommand(group, dataDir)}`;
  return {
    code: 'not-added',
    reason: `it waits to be added to the Raft group ${group}, but no running node has its log; start the nodes that have it; if all their disks are lost, ${reset}`,
  };
}

/** Whether it serves, or only waits for other nodes or for an operator. */
export function hasStarted(state: Readiness): boolean {
  const { parts, server } = state;
  if (server.current === undefined) return state.founder.waitsFor !== undefined;
  if (state.refusal !== undefined) return state.refusal.code !== 'starting';
  // The leader of a server that has responded adds new servers by itself.
  const isBeingAdded = notReady(state) !== undefined && server.manager.invitedMembers().length > 0;
  return server.isServing && (!isBeingAdded || parts.clock.now() - (state.newSince ?? -Infinity) >= addedMs);
}

/** Whether it was told to join a group, and has found none. */
export function lacksGroup({ parts, server }: Readiness): boolean {
  const { given, cluster } = parts.options;
  if (given.expect !== undefined || given.bootstrap === false || cluster.length > 0) return false;
  return server.isEmpty && !server.manager.hasMetServer();
}

/** Finds out whether the server must refuse requests, and logs a new conflict or a lost majority. */
export function updateRefusal(state: Readiness): void {
  const { parts, server, refusal: before } = state;
  const { clock, dataDir, logger, options, hasContentElsewhere = false } = parts;
  const { group, conflict, manager } = server;
  const place = { group, dataDir: dataDir.folder, label: options.given.label ?? '', hasFiles: hasContentElsewhere };
  const refusal = conflict === undefined ? server.refusal : conflictReason(conflict, place);
  state.refusal = refusal;

  state.watchForeignServers(manager.strangers(), conflict && refusal?.reason);
  if (conflict !== undefined && before?.reason !== refusal?.reason) {
    const { cause, isFinal } = conflict;
    const fields = { group, reason: refusal?.reason ?? '' };
    if (cause === 'copy' || cause === 'other-label') logger.log('error', 'raft.copy', fields);
    else if (isFinal) logger.log('error', 'raft.superseded', fields);
  }
  if (refusal === undefined) state.watchMajority(clock.now(), server.status(), manager.running());
}

/** Tells the node what has changed since the last call. */
export function reportChanges(state: Readiness): void {
  const { parts, server, reported: last } = state;
  const now = {
    isReady: notReady(state) === undefined,
    hasStarted: hasStarted(state),
    isRemoved: server.manager.isRemoved,
  };
  state.reported = now;

  if (now.isRemoved && !last.isRemoved) reportRemoval(state);
  if (now.isReady !== last.isReady || now.hasStarted !== last.hasStarted) parts.noteReady();
  reportSilence(state);
}

function reportSilence({ parts, server: { manager }, watchSilence }: Readiness): void {
  const running = new Set(manager.running());
  const servers = manager.servers().map((id) => ({
    node: manager.nodeOf(id),
    isRunning: running.has(id),
    isSilent: manager.peer(id)?.reach === 'silent',
  }));
  watchSilence(parts.clock.now(), servers);
}

function reportRemoval({ parts, server, address }: Readiness): void {
  const { logger, publish } = parts;
  const id = server.identity?.id ?? '';
  const hint = `It has no vote and gets no entries. To bring it back as a learner, run this on another server: ${addCommand(server.group, id, address)}. It votes again after "grp raft promote".`;
  logger.log('warn', 'raft.removed', { group: server.group, id, hint });
  publish({ noun: 'raft', type: 'removed', group: server.group, id });
}
