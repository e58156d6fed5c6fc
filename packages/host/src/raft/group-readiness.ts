// Decides whether this node's server in a Raft group is ready, and what to tell the operator if it is not.
//
// There are two separate questions. A server is "ready" when it can serve requests (`notReady`). It has "started" when
// it has done all that it can do alone, even if it still waits for other nodes or for an operator (`hasStarted`).
//
// `HostedGroup` owns the `Readiness` state. On each poll, it calls `updateRefusal` and then `reportChanges`. A
// "refusal" is a reason why the server must not serve although its log is open: it is still checking that it is in the
// right group, or it has found a conflict, for example that its group has been replaced by a recovered one.
import type { Address, Millis } from '@grp/core';
import type { Founder, ManagedServer } from '@grp/raft/internal/node';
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

/** The state that the functions in this file share, for one server. */
export interface Readiness {
  readonly parts: GroupParts;
  readonly server: ManagedServer;
  readonly founder: Founder;
  /** The address at which other servers reach this one. */
  readonly address: Address;
  readonly watchMajority: ReturnType<typeof majorityWatch>;
  readonly watchSilence: ReturnType<typeof silenceWatch>;
  readonly watchForeignServers: ReturnType<typeof foreignServerWatch>;
  /** When the log was opened, if this is a new server. Undefined for any other server. */
  newSince?: Millis | undefined;
  /** The server's refusal as of the last poll. For a conflict, it includes the command that resolves it. */
  refusal?: Unready | undefined;
  /** The values at the last call of `reportChanges`, which compares against them. */
  reported: { readonly isReady: boolean; readonly hasStarted: boolean; readonly isRemoved: boolean };
}

/** A new server that has found its group waits at most this long to be added before it is treated as started. */
const addWaitMs: Millis = 3_000;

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

/** Returns why the server cannot serve now, with advice for the operator, or undefined if it is ready. */
export function notReady(state: Readiness): Unready | undefined {
  const { parts, server } = state;
  if (state.refusal !== undefined) return state.refusal;

  const { group } = server;
  const waitsFor = server.status() === undefined ? state.founder.waitsFor : undefined;
  if (waitsFor !== undefined) return { code: 'unfounded', reason: waitsFor };

  const found = server.notReady();
  if (found === undefined) return undefined;
  // A running server with an empty log waits to be added to the group. Say why that has not happened yet.
  if (server.status() !== undefined && server.isEmpty) {
    if (parts.options.given.neverVote === true && !server.manager.hasMetServer()) return barredReason(group);
    if (lacksGroup(state)) return aloneReason(group);
    if (isLogMissing(server)) return missingLogReason(group, parts.dataDir.folder);
    if (server.manager.finalId !== undefined) {
      return { code: 'not-added', reason: `it waits for the leader of the Raft group ${group} to add it` };
    }
  }

  // Corrupt logs, here or on other voters, can prevent an election. The operator may then have to recover the group.
  const { leader, loss, recoveringVoters } = server.status() ?? {};
  const awaitsRepair = found.code === 'recovering' || (found.code === 'no-leader' && recoveringVoters !== undefined);
  if (awaitsRepair && leader === undefined) {
    return withRecoverAdvice(found, group, parts.dataDir.folder, loss !== undefined);
  }

  const id = server.identity?.id ?? '';
  return withCommand(found, { group, id, address: state.address, dataDir: parts.dataDir.folder });
}

/**
 * Whether the group is known to exist, but no responding node has its log, because all of them are new servers that
 * wait to be added.
 */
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

/** Whether the server is serving, or is waiting only for other nodes or for an operator. */
export function hasStarted(state: Readiness): boolean {
  const { parts, server } = state;
  if (server.current === undefined) return state.founder.waitsFor !== undefined;
  if (state.refusal !== undefined) return state.refusal.code !== 'starting';
  // If a member of the group has responded, the leader should soon add this server, so wait a little for that.
  const isBeingAdded = notReady(state) !== undefined && server.manager.invitedMembers().length > 0;
  return server.isServing && (!isBeingAdded || parts.clock.now() - (state.newSince ?? -Infinity) >= addWaitMs);
}

/**
 * Whether this server is empty and has met no member of its group, although its options rely on finding one. With
 * `expect`, `bootstrap: false` or a cluster file, waiting for other nodes is normal, and the result is false.
 */
export function lacksGroup({ parts, server }: Readiness): boolean {
  const { given, cluster } = parts.options;
  if (given.expect !== undefined || given.bootstrap === false || cluster.length > 0) return false;
  return server.isEmpty && !server.manager.hasMetServer();
}

/** Updates `state.refusal`. Also logs a new conflict, servers of other groups, and a lost majority. */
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

/** Tells the node if the readiness has changed, and reports this server's removal and servers that have gone silent. */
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
