// Advice for the operator of a server that a program runs with `openRaft`. `ManagedServer` only says what is wrong.
// This file adds which function to call, whereas a node (`@grp/host`) would name a command.
//
// - `advisedNotReady` appends the remedy to the reason why a server is not ready.
// - `adviceWatch` emits a warning when a problem persists, so that it is noticed even if the program never asks.
import type { Clock, GrpError, Logger, Millis, OpenOptions } from '@grp/core';
import { listText, firstNodeOf, warnThrough } from '@grp/core/internal';
import { raftError } from '../errors.ts';
import { hasQuorum } from '../managed/group/rivals.ts';
import { absenceLimits, votersMin } from '../managed/group/votes.ts';
import type { NotReady } from '../managed/readiness.ts';
import { allServers } from '../protocol/configurations.ts';
import type { ManagedServer } from './managed-server.ts';
import type { Owner } from './program-formats.ts';

/** The options of a server that its advice depends on. */
interface Advised extends Owner, Pick<OpenOptions, 'logger'> {
  readonly dataDir: string;
  readonly autopilot?: boolean | undefined;
}

/** Returns why a server is not ready and what to do about it, or undefined if it is ready. */
export function advisedNotReady(server: ManagedServer, options: Advised): NotReady | undefined {
  const found = server.notReady();
  const advice = found && adviceOn(found, server, options);
  return found && advice !== undefined ? { code: found.code, reason: `${found.reason}; ${advice}` } : found;
}

function adviceOn({ code }: NotReady, server: ManagedServer, options: Advised) {
  const { id: name, servers, autopilot } = options;
  const id = server.identity?.id ?? name;
  const add = `{ type: 'add-learner', id: '${id}', address: '${servers[name]}' }`;
  const promote = `server.change([{ type: 'promote', id: '${id}' }])`;
  const replace = `set autopilot: true on all servers, or call server.change([{ type: 'remove', id: '${name}' }, ${add}]), and then ${promote}`;
  const refill = 'stop this server, move its directory away, and start it as a new server';
  const recover = 'stop all servers and call recoverRaft on one that has its data, or restoreRaft';
  switch (code) {
    case 'no-leader':
      return `if their disks are lost permanently, ${recover}`;
    case 'recovering':
      if (server.status()?.leader !== undefined) return undefined;
      if (server.status()?.loss === undefined) return `if a voter is lost permanently, ${recover}`;
      return 'if this lasts while all voters run the same release, keep their directories, stop all servers, and call restoreRaft, or recoverRaft on the one with the most data';
    case 'not-added':
      if (isLeaderless(server)) {
        return `that needs a leader, and the group has none; start a majority of its voters, or if their disks are lost permanently, ${recover}`;
      }
      if (autopilot === true) return 'a leader with autopilot: true does this by itself';
      if (!hasLostVoter(server, options)) return `call server.change([${add}]), and then ${promote}`;
      return id === name
        ? `the group has a voter at this address, whose data this directory lacks; ${replace}; if that voter had another name, remove that one`
        : `the group had a voter ${name}, whose data this directory lacks, so this server has the new id ${id}; ${replace}`;
    case 'removed':
      return `to bring it back, call server.change([${add}]) on another server, and then ${promote}`;
    case 'differs':
      return `if the majority is right, ${refill}; to keep its state, call server.clearAlarm()`;
    case 'other-group':
    case 'superseded':
      if (server.conflict?.advice.action === 'wait') {
        return 'this group continues if the other one stays without a leader';
      }
      return `this directory may hold writes that the other side lacks; to join that group, ${refill}; to continue with its data instead, stop all servers, call recoverRaft on this one, start it, and then start the others with empty directories`;
    default:
      return undefined;
  }
}

/**
 * Whether this server is empty and takes the place of a voter whose disk was lost.
 *
 * Usually the lost voter has the server's name as its id, so that this server was given a different id. If the lost
 * voter was itself a replacement, the name was free, and only a voter with the same address reveals the loss.
 */
function hasLostVoter(server: ManagedServer, { id, servers }: Owner): boolean {
  const { identity, manager } = server;
  // A server that has just been removed still has its log, and the others may still list it as a voter for a moment.
  if ((server.status()?.lastIndex ?? 0) > 0) return false;
  if (identity !== undefined && identity.id !== id) return true;
  return manager.invitedMembers().some(({ view }) => view?.voters.includes(servers[id] as string));
}

/** Whether the members that respond have all been without a leader for longer than an election takes. */
function isLeaderless({ manager }: ManagedServer): boolean {
  const members = manager.invitedMembers();
  return members.length > 0 && members.every(({ view }) => view !== undefined && !hasQuorum(view));
}

function votersOf(server: ManagedServer): readonly string[] {
  return server.status()?.configuration.voters ?? [];
}

/**
 * Returns the error for requests to a server that must not serve because its directory conflicts with other servers.
 * Returns undefined if there is no conflict.
 */
export function otherGroupError({ conflict, group }: ManagedServer, folder: string): GrpError | undefined {
  return conflict && raftError('RAFT_OTHER_GROUP', { context: { folder, group, other: conflict.other } });
}

function votersMissing(group: string, voters: readonly string[], missing: readonly string[]): GrpError {
  const steps = missing.map((id) => `{ type: 'remove', id: '${id}' }`).join(', ');
  return raftError('RAFT_VOTERS_MISSING', {
    context: { group, count: voters.length, missing: listText(missing), steps },
  });
}

/** Returns the names of the group's servers as text, if they differ from `listed`, which must be sorted. */
function differingServers(server: ManagedServer, listed: readonly string[]): string | undefined {
  const configuration = server.status()?.configuration;
  if (configuration === undefined) return undefined;
  const nameOf = (id: string): string => (listed.includes(id) ? id : firstNodeOf(id));
  const names = [...new Set(allServers(configuration).map(nameOf))].toSorted();
  return names.join(' ') === listed.join(' ') ? undefined : listText(names);
}

/** How long a problem must last before it causes a warning. A start, an election or a membership change is quicker. */
const lastingMs: Millis = 10_000;

/**
 * Returns a function to call at each poll of the server. It warns once about each of these problems:
 * - The server stays not ready.
 * - Without `autopilot`, the group's servers differ from the option `servers`.
 * - With `autopilot`, voters are missing, but the group cannot shrink.
 * - A peer belongs to another group of the same name.
 */
export function adviceWatch(options: Advised, clock: Clock, logger: Logger): (server: ManagedServer) => void {
  const { id, group, servers, dataDir, autopilot } = options;
  // Creates a watcher for one kind of problem. Its `key` describes the current problem, or is undefined if there is
  // none. The watcher warns once the key has stayed the same for `waitMs`, and not again until the key changes.
  const newWatcher = (event: string) => {
    let last: { readonly key: string | undefined; readonly since: Millis; hasWarned: boolean } | undefined;
    return (key: string | undefined, warning: () => GrpError, waitMs = lastingMs): void => {
      if (last === undefined || last.key !== key) last = { key, since: clock.now(), hasWarned: false };
      if (key === undefined || last.hasWarned || clock.now() < last.since + waitMs) return;
      last.hasWarned = true;
      warnThrough(options.logger, event, warning());
    };
  };
  const watchReadiness = newWatcher('raft.not-ready');
  const watchList = newWatcher('raft.servers-differ');
  const watchVoters = newWatcher('raft.voters-missing');
  const listed = Object.keys(servers).toSorted();
  const reportedPeers = new Set<string>();
  return (server) => {
    const { code, reason = '' } = advisedNotReady(server, options) ?? {};
    const hasLostDisk = code === 'not-added' && autopilot !== true && hasLostVoter(server, options);
    const hint = 'server.notReady() gives the current reason.';
    const notReady = (): GrpError => raftError('RAFT_STARTING', { context: { group, reason }, hint });
    const isStuck = code === 'not-added' && isLeaderless(server);
    // The two flags are part of the key because they change the advice. A lost disk is reported immediately, since it
    // takes an operator to fix it.
    watchReadiness(code && `${code} ${hasLostDisk} ${isStuck}`, notReady, hasLostDisk ? 0 : lastingMs);

    const differing = code === undefined && autopilot !== true ? differingServers(server, listed) : undefined;
    watchList(differing, () =>
      raftError('RAFT_SERVERS_DIFFER', { context: { id, group, listed: listText(listed), servers: differing ?? '' } }),
    );

    const voters = code === undefined && autopilot === true ? votersOf(server) : [];
    // Autopilot doesn't shrink the group below the length of `servers`. Warn only if that limit, rather than
    // `votersMin`, is what keeps the leader from taking the votes away from missing servers.
    const isKeptByList = voters.length > votersMin && voters.length <= listed.length;
    const missing = isKeptByList ? voters.filter((voter) => !server.manager.running().includes(voter)) : [];
    watchVoters(missing.join(' ') || undefined, () => votersMissing(group, voters, missing), absenceLimits.shrinkMs);

    for (const { node } of server.manager.strangers().filter((one) => !reportedPeers.has(one.node))) {
      reportedPeers.add(node);
      const refused = `${node} has another group than the directory ${dataDir}, so it is refused. Both may hold writes. Correct the option servers, or stop one side and move its directories away.`;
      const advice = otherGroupError(server, dataDir)?.hint ?? refused;
      logger.log('warn', 'raft.other-group', { group, server: node, hint: advice });
    }
  };
}
