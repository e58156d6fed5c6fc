// The texts in which a Raft group explains its problems to an operator, often with a command that fixes them. Most
// callers are in group-readiness.ts, which decides which problem applies.
//
// There are three kinds of function:
// - Those that return an `Unready` say why a server cannot serve.
// - Those named `…Warning` return an `Impaired`, which describes a problem of a server that keeps serving. They return
//   undefined if there is nothing to report.
// - Those named `…Watch` return a function to call on every poll. It remembers what it has logged, so that a lasting
//   problem is logged once.
//
// Four of the suggested commands work on the data directory of a stopped node:
// - `set-aside` moves a group's data out of the way without deleting it, so that the node can join as a new server.
// - `refill` makes a server whose state differs fetch the state from the other servers.
// - `recover` starts a new group from one server's log. The new group "supersedes" the old one.
// - `fork` turns a copied data directory into part of a separate cluster.
import type { Logger, Millis } from '@grp/core';
import { listText, shellWord } from '@grp/core/internal';
import type { NotReady, RaftStatus, ServerId } from '@grp/raft';
import {
  notReadyByConflict,
  differenceText,
  type GroupAdvice,
  type GroupConflict,
  type PeerFacts,
  type ReplicaConsistency,
} from '@grp/raft/internal';
import type { ManagedServer } from '@grp/raft/internal/node';
import type { Impaired, Unready } from '../health/codes.ts';
import { recoverCommand, setAsideCommand } from './identity.ts';

/** The details of a server that appear in the suggested commands. */
interface ServerPlace {
  readonly group: string;
  readonly id: ServerId;
  /** The address at which other servers reach it. */
  readonly address: string;
  readonly dataDir: string;
}

/** Extends the reason why a server is not ready with the command that fixes the problem, if there is one. */
export function withCommand(notReady: NotReady, { group, id, address, dataDir }: ServerPlace): Unready {
  const { code, reason } = notReady;
  // The state of this server differs from that of the other replicas.
  if (code === 'differs') {
    const refill = `grp raft refill --data-dir ${shellWord(dataDir)} --group ${group}`;
    return { code, reason: `${reason}; if the majority is right, stop this node and run: ${refill}` };
  }
  if (code !== 'removed' && code !== 'not-added') return notReady;

  // This server has been removed from its group, or is still waiting to be added.
  const command = addCommand(group, id, address);
  const when =
    code === 'removed'
      ? 'to bring it back as a learner, which "grp raft promote" makes a voter'
      : 'if its leader does not add it';
  return { code, reason: `${reason}; ${when}, run this on another server: ${command}`, command };
}

/**
 * Extends the reason with instructions for `grp raft recover`, for a group that cannot elect a leader because of
 * corrupt or torn logs.
 * @param hasLoss whether this server's status reports lost entries
 */
export function withRecoverAdvice(
  { code, reason }: NotReady,
  group: string,
  dataDir: string,
  hasLoss: boolean,
): Unready {
  const advice = hasLoss
    ? 'if this lasts while all voters run the same release, keep their directories, and restore a backup or give up the lost entries'
    : 'if a voter is lost permanently';
  return {
    code,
    reason: `${reason}; ${advice}: stop all servers, and run this on the one with the most data: ${recoverCommand(group, dataDir)}`,
  };
}

/**
 * Warns that the group's replicas differ. A quarantined server (`isAside`) gets no warning, because it already reports
 * that it is not ready.
 */
export function differenceWarning({ check: { difference, isAside } }: ReplicaConsistency): Impaired | undefined {
  return difference === undefined || isAside ? undefined : { code: 'replicas', reason: differenceText(difference) };
}

/** Warns that this server has recently been too slow as leader, or that it leads followers that lag by seconds. */
export function slownessWarning(
  server: Pick<ManagedServer, 'group' | 'status' | 'slowFollowers'>,
): Impaired | undefined {
  const { group, slowFollowers } = server;
  if (server.status()?.isSlow === true) {
    return {
      code: 'slow-peer',
      reason: `as leader of the Raft group ${group}, its network, disk or CPU was too slow for the load`,
    };
  }
  if (slowFollowers.length === 0) return undefined;
  const reason = `in the Raft group ${group}, entries take seconds longer to reach ${slowFollowers.join(', ')}`;
  return { code: 'slow-peer', reason };
}

/**
 * The reason for a server that has found no other server of its group. It was started with seeds but without
 * `--expect`, so it can only join an existing group.
 */
export function aloneReason(group: string): Unready {
  return {
    code: 'unfounded',
    reason: `it knows no Raft group ${group}; --join must name a node that has it, or, in a new cluster, all nodes need --expect and their number`,
  };
}

/** The reason for a node with `--never-vote` that has found no server of its group. It never creates a group itself. */
export function barredReason(group: string): Unready {
  return {
    code: 'unfounded',
    reason: `it knows no Raft group ${group}, and a node with --never-vote creates none; start the voters without this flag, and give --join the address of one of them`,
  };
}

/** The command that adds a server to its group as a learner. */
export function addCommand(group: string, id: ServerId, address: string): string {
  return `grp raft add ${id} --address ${address} --group ${group}`;
}

const mayHoldWrites = 'may hold writes that the other side lacks';

/** The details of a group and its node that `conflictReason` needs for its commands. */
interface GroupPlace {
  readonly group: string;
  readonly dataDir: string;
  /** The label, which is the name of this node's cluster. Nodes with different labels ignore each other. */
  readonly label: string;
  /** Whether the log holds only metadata, and the files that it describes are stored next to it. */
  readonly hasFiles: boolean;
}

/**
 * The reason for a server whose data directory conflicts with the other servers, for example because it is a copy or
 * its group has been replaced. The result also carries the cause and the advice as fields, for programs to read.
 */
export function conflictReason(
  conflict: GroupConflict,
  { group, dataDir, label, hasFiles }: GroupPlace,
): Unready & { readonly cause: GroupConflict['cause']; readonly advice: GroupAdvice } {
  // `other` is a node of the side that continues, and `isSilent` means that it does not respond. `isFinal` means that
  // this server stays stopped even if the cause goes away.
  const { cause, other, advice, isFinal, isSilent } = conflict;
  const { code, reason: finding } = notReadyByConflict(conflict, group, dataDir);
  // The group that has superseded this one was recovered from it and still refers to these files, so they should stay.
  const keep = cause === 'superseded' && hasFiles ? ' --keep-files' : '';
  const command = {
    'set-aside': `${setAsideCommand(group, dataDir)}${keep}`,
    fork: `grp raft fork --data-dir ${shellWord(dataDir)} --label ${shellWord(label)}`,
    wait: undefined,
  }[advice.action];

  const isReplaced = isFinal && (cause === 'superseded' || cause === 'other-group');
  const recoverAdvice = isReplaced
    ? `this server stays stopped, also after a restart; if ${other} and its group are gone permanently, stop this node and continue from its data with "${recoverCommand(group, dataDir)}"; `
    : '';
  const todo = {
    'set-aside': `${recoverAdvice}this directory ${mayHoldWrites}; to join that group, stop this node, run this command, which deletes nothing, and start the node with --join: ${command}`,
    fork: `if this node has only moved, start it with the label of ${other}; to make a cluster of its own, stop each node with such a copy, run this command there, and start it again: ${command}`,
    wait:
      isSilent === true
        ? `wait: ${other} does not respond, and its group may still take writes; if that group is gone permanently, restart this node`
        : `wait: this group continues if that of ${other} stays without a leader`,
  }[advice.action];
  return { code, reason: `${finding}; ${todo}`, cause, advice, ...(command !== undefined && { command }) };
}

/** Warns that `nodes` run a different Raft group with the same name, while this server keeps serving. */
export function foreignServerWarning(group: string, nodes: readonly string[]): Impaired | undefined {
  if (nodes.length === 0) return undefined;
  const todo = `correct --join, or stop the nodes of one side, which ${mayHoldWrites}, and run there: ${setAsideCommand(group, 'DIR')}`;
  const have = nodes.length === 1 ? 'has' : 'have';
  return {
    code: 'other-group',
    reason: `${listText(nodes)} ${have} another Raft group ${group} than this node; ${todo}`,
  };
}

/**
 * Returns a function that logs each foreign server, which is a server of a different group with the same name. A server
 * is logged once, and again if `refusal` changes.
 */
export function foreignServerWatch(group: string, dataDir: string, logger: Logger) {
  let reported = new Set<string>();
  /** `refusal` explains the conflict that keeps this server from serving. It is undefined if there is no conflict. */
  return (foreignServers: readonly PeerFacts[], refusal: string | undefined): void => {
    const keyOf = ({ node, id }: PeerFacts): string => `${node} ${id} ${refusal}`;
    for (const server of foreignServers.filter((one) => !reported.has(keyOf(one)))) {
      const hint =
        refusal ??
        `Its data directory has another Raft group ${group} than ${dataDir}, so it is refused. It ${mayHoldWrites}. To let it join, stop it, and run this there, without --group if it has only run alone: ${setAsideCommand(group, 'DIR')}`;
      logger.log(refusal === undefined ? 'warn' : 'error', 'raft.other-group', { group, node: server.node, hint });
    }
    reported = new Set(foreignServers.map(keyOf));
  };
}

/** How long a node must be silent before it is logged. A server that is merely busy responds again sooner. */
const silenceMs: Millis = 2_000;

/** Another server of the group. Both flags are false until it has been polled. */
interface WatchedServer {
  readonly node: string;
  readonly isRunning: boolean;
  readonly isSilent: boolean;
}

/**
 * Returns a function that logs when a node of the group stops responding, and when it is back.
 *
 * A node that has lost its disk has two servers in the group for a while, the old one and the new one. The node is
 * treated as running if either of them is.
 */
export function silenceWatch(group: string, logger: Logger) {
  const silent = new Map<string, { readonly since: Millis; isLogged: boolean }>();
  return (now: Millis, servers: readonly WatchedServer[]): void => {
    const running = new Set(servers.flatMap(({ node, isRunning }) => (isRunning ? node : [])));
    for (const { node, isSilent } of servers) {
      if (isSilent && !silent.has(node)) silent.set(node, { since: now, isLogged: false });
    }

    for (const [node, silence] of silent) {
      if (running.has(node) && silence.isLogged) logger.log('info', 'raft.server-back', { group, node });
      if (running.has(node) || !servers.some((server) => server.node === node)) silent.delete(node);
      else if (!silence.isLogged && now - silence.since >= silenceMs) {
        silence.isLogged = true;
        logger.log('info', 'raft.server-silent', { group, node });
      }
    }
  };
}

/** How long the majority must be missing before it is logged. This leaves the other hosts time to restart. */
const graceMs = 60_000;

/**
 * Returns a function that logs how to recover once the group has had no leader and no majority for `graceMs`. It logs
 * once per outage.
 * @param folder the data directory of the node
 */
export function majorityWatch(group: string, folder: string, logger: Logger) {
  let outageSince: Millis | undefined;
  let hasReported = false;
  /** `running` holds the ids of the running servers, including this one. */
  return (now: Millis, status: RaftStatus | undefined, running: readonly string[]): void => {
    const voters = status?.configuration.voters ?? [];
    const missing = voters.filter((id) => !running.includes(id));
    // There is no outage if a leader is known, if a majority is running, or if no voters are known yet.
    if (status?.leader !== undefined || missing.length * 2 < voters.length || missing.length === 0) {
      outageSince = undefined;
      hasReported = false;
      return;
    }
    outageSince ??= now;
    if (hasReported || now - outageSince < graceMs) return;
    hasReported = true;
    const recover = recoverCommand(group, folder);
    const hint = `Start these servers with their disks: then nothing is lost. If their disks are lost permanently, stop all remaining servers and continue from one of them: ${recover}`;
    logger.log('error', 'raft.majority-away', { group, missing: missing.join(' '), hint });
  };
}
