// What a raft group tells its operator: why a server is not ready, and which events are worth a line in the log.
import { listText, nodeOfServer, type Logger, type Millis } from '@grp/core';
import type { RaftStatus, RoleName as RaftRole, ServerId, Term } from '@grp/raft';
import type { GroupAdvice, GroupConflict, PeerFacts } from '@grp/raft/protocol';
import type { Impaired, Unready } from '../ports.ts';

/** The data that decide whether a server is ready. */
interface ServerSituation {
  readonly group: string;
  readonly status: RaftStatus;
  /** Its address for other servers. */
  readonly address: string;
  readonly isRemoved: boolean;
}

/** Says for operators why a server of a raft group cannot serve now; undefined: it can. */
export function reasonNotReady({ group, status, address, isRemoved }: ServerSituation): Unready | undefined {
  const { id, configuration, leader, isRecovering, isCaughtUp } = status;
  const { voters, outgoing, learners } = configuration;
  if (isRecovering)
    return { code: 'recovering', reason: 'its log has lost entries, and it fetches them from the other servers' };
  const command = addCommand(group, id, address);
  if (isRemoved) {
    const reason = `it was removed from the group ${group}; to bring it back, run this on another server: ${command}`;
    return { code: 'removed', reason, command };
  }
  if (![...voters, ...outgoing, ...learners].includes(id)) {
    const reason = `it waits to be added to the group ${group}; if its leader has an older release, run this on another server: ${command}`;
    return { code: 'not-added', reason, command };
  }
  if (leader === undefined && status.isLowOnSpace === true)
    return { code: 'disk', reason: 'its disk is full, so it cannot lead; free some space, and it goes on by itself' };
  if (leader === undefined)
    return voters.length === 1
      ? { code: 'starting', reason: 'it is not the leader yet' }
      : {
          code: 'no-leader',
          reason: `there is no leader: a majority of ${voters.map(nodeOfServer).join(', ')} must run`,
        };
  return isCaughtUp ? undefined : { code: 'behind', reason: 'it has not caught up with the leader yet' };
}

/** The reason for a server with seeds but without `expect`, which has found no server of the group. */
export function aloneReason(group: string): Unready {
  return {
    code: 'unfounded',
    reason: `it knows no group ${group}; --join must name a node that has it, or, in a new cluster, all nodes need --expect and their number`,
  };
}

/** The reason for a node that never votes, and has found no server of the group. */
export function barredReason(group: string): Unready {
  return {
    code: 'unfounded',
    reason: `it knows no group ${group}, and a node with --never-vote creates none; start the voters without this flag, and give --join the address of one of them`,
  };
}

/** The command that makes a server a learner. */
export function addCommand(group: string, id: ServerId, address: string): string {
  return `grp raft add ${id} --address ${address} --group ${group}`;
}

function quoted(word: string): string {
  return /^[\w./-]+$/.test(word) ? word : `'${word.replaceAll("'", String.raw`'\''`)}'`;
}

/** The command that makes a new group from what one server has. */
export function recoverCommand(group: string, dataDir: string): string {
  return `grp raft recover --data-dir ${quoted(dataDir)} --group ${group}`;
}

/** The command that moves a group's data out of the way. */
export function setAsideCommand(group: string, dataDir: string): string {
  return `grp node set-aside --data-dir ${quoted(dataDir)} --group ${group}`;
}

const mayHoldWrites = 'may hold writes that the other side lacks';

/** Where a group runs. */
interface GroupPlace {
  readonly group: string;
  readonly dataDir: string;
  readonly label: string;
  /** The group only describes files, which are stored beside it. */
  readonly hasFiles: boolean;
}

/** The reason for a server whose folder does not fit the other servers. It has the advice also as data. */
export function conflictReason(
  { cause, other, advice, isFinal, isSilent }: GroupConflict,
  { group, dataDir, label, hasFiles }: GroupPlace,
): Unready & { readonly cause: GroupConflict['cause']; readonly advice: GroupAdvice } {
  const finding = {
    copy: `${dataDir} is a copy of a server of the group ${group}, which goes on at ${other}`,
    'other-label': `${dataDir} is a copy from the cluster of ${other}, which has another label`,
    superseded: `the group ${group} goes on from another server without this one`,
    'other-group': `${dataDir} has another group ${group} than ${other}`,
  }[cause];
  // A recovered group still has the names of these files.
  const keep = cause === 'superseded' && hasFiles ? ' --keep-files' : '';
  const command = {
    'set-aside': `${setAsideCommand(group, dataDir)}${keep}`,
    fork: `grp raft fork --data-dir ${quoted(dataDir)} --label ${quoted(label)}`,
    wait: undefined,
  }[advice.action];
  const isReplaced = isFinal && (cause === 'superseded' || cause === 'other-group');
  const wayBack = isReplaced
    ? `this server stays stopped, also after a restart; if ${other} and its group are gone for good, stop this node and go on from its data with "${recoverCommand(group, dataDir)}"; `
    : '';
  const todo = {
    'set-aside': `${wayBack}this folder ${mayHoldWrites}; to join that group, stop this node, run this command, which deletes nothing, and start the node with --join: ${command}`,
    fork: `to make a cluster of its own, stop each node with such a copy, run this command there, and start it again: ${command}`,
    wait:
      isSilent === true
        ? `wait: ${other} does not answer, and its group may still take writes; if that group is gone for good, restart this node`
        : `wait: this group goes on if that of ${other} stays without a leader`,
  }[advice.action];
  const code = cause === 'superseded' ? cause : 'other-group';
  return { code, reason: `${finding}; ${todo}`, cause, advice, ...(command !== undefined && { command }) };
}

/** For a server that goes on although these nodes have another group. Undefined: there are none. */
export function strangerWarning(group: string, nodes: readonly string[]): Impaired | undefined {
  if (nodes.length === 0) return undefined;
  const todo = `correct --join, or stop the nodes of one side, which ${mayHoldWrites}, and run there: ${setAsideCommand(group, 'DIR')}`;
  const have = nodes.length === 1 ? 'has' : 'have';
  return { code: 'other-group', reason: `${listText(nodes)} ${have} another group ${group} than this node; ${todo}` };
}

/** Returns a function to call regularly. It logs each server of another group once. */
export function strangerWatch(group: string, dataDir: string, logger: Logger) {
  let told = new Set<string>();
  /** `refusal`: why this server gives way. */
  return (strangers: readonly PeerFacts[], refusal: string | undefined): void => {
    const keyOf = ({ node, id }: PeerFacts): string => `${node} ${id} ${refusal}`;
    for (const stranger of strangers.filter((one) => !told.has(keyOf(one)))) {
      const hint =
        refusal ??
        `Its data folder has another group ${group} than ${dataDir}, so it is refused. It ${mayHoldWrites}. To let it join, stop it, and run there: ${setAsideCommand(group, 'DIR')}`;
      logger.log(refusal === undefined ? 'warn' : 'error', 'raft.other-group', { group, node: stranger.node, hint });
    }
    told = new Set(strangers.map(keyOf));
  };
}

/** The role and leader in an event of a server. */
interface RoleChange {
  readonly role: RaftRole;
  readonly term: Term;
  readonly leader: ServerId | undefined;
}

/**
 * Returns the function that decides which role changes are logged. Without a majority, a server starts several elections
 * per second, possibly for hours. This is logged once, and the next line contains the number of attempts. The function
 * returns the number of changes that were not logged before this one; undefined: this one is not logged either.
 */
export function roleNews(): (change: RoleChange) => number | undefined {
  let last: RoleChange | undefined;
  let repeated = 0;
  return (change) => {
    const { leader, term } = change;
    if (last !== undefined && last.leader === leader && (leader === undefined || last.term === term)) {
      repeated++;
      return undefined;
    }
    const before = repeated;
    last = change;
    repeated = 0;
    return before;
  };
}

/** Longer than a restart of the other hosts. */
const patienceMs = 60_000;

/**
 * Returns a function to call regularly. It logs what an operator can do if the majority of a group does not return, once
 * for each loss of the majority.
 * @param folder the data folder of the node
 */
export function majorityWatch(group: string, folder: string, logger: Logger) {
  let aloneSince: Millis | undefined;
  let hasTold = false;
  /** `running`: the ids of the running servers, including this one. */
  return (now: Millis, status: RaftStatus | undefined, running: readonly string[]): void => {
    const voters = status?.configuration.voters ?? [];
    const missing = voters.filter((id) => !running.includes(id));
    if (status?.leader !== undefined || missing.length * 2 < voters.length || missing.length === 0) {
      aloneSince = undefined;
      hasTold = false;
      return;
    }
    aloneSince ??= now;
    if (hasTold || now - aloneSince < patienceMs) return;
    hasTold = true;
    const recover = recoverCommand(group, folder);
    const hint = `Start these servers with their disks: then nothing is lost. If their disks are lost for good, stop all remaining servers and continue from one of them: ${recover}`;
    logger.log('error', 'raft.majority-away', { group, missing: missing.join(' '), hint });
  };
}
