// Explains a run of Raft for the lab's panel of servers. It compares successive states of each server, and names the
// rule behind each difference. Section numbers refer to the Raft paper (Ongaro, Ousterhout 2014).
import type { ServerState } from '@grp/lab/internal';

/** Something that a server did, described together with the rule of Raft that made it do so. */
interface AppliedRule {
  readonly at: number;
  readonly node: string;
  readonly words: string;
}

/** Explains each change of a server's state, in order of time. */
export function rulesOf(states: readonly ServerState[]): readonly AppliedRule[] {
  const last = new Map<string, ServerState>();
  return states.flatMap((state) => {
    const { at, node } = state;
    const before = last.get(node);
    last.set(node, state);
    return before === undefined ? [] : explain(before, state).map((words) => ({ at, node, words }));
  });
}

/** Returns one sentence for each rule that a server has applied between two of its states. */
function explain(before: ServerState, now: ServerState): readonly string[] {
  const { node, term } = now;
  if (now.role === 'stopped') return [`${node} stops. Its term, its vote and its log stay on its disk.`];
  if (before.role === 'stopped') return [`${node} starts again as a follower, with what is on its disk (§5.2).`];
  const rules: string[] = [];
  // A candidate whose term has risen has begun another election, although its role is the same.
  if (now.role !== before.role || (now.role === 'candidate' && term > before.term)) rules.push(roleRule(before, now));
  if (now.vote !== before.vote && now.vote !== undefined && now.vote !== node) {
    rules.push(
      `${node} votes for ${now.vote}: it has not voted in term ${term} yet, and the log of ${now.vote} is at least as up-to-date as its own (§5.4.1).`,
    );
  }
  return [...rules, ...logRules(before, now)];
}

function roleRule(before: ServerState, { node, role, term }: ServerState): string {
  switch (role) {
    case 'leader':
      return `${node} has the votes of a majority and leads in term ${term} (§5.2).`;
    case 'candidate':
      return `${node} has heard no leader within its election timeout. It begins term ${term}, votes for itself and asks the others for their votes (§5.2).`;
    case 'pre-candidate':
      return `${node} has heard no leader within its election timeout. It first asks whether it could win an election (pre-vote, §9.6 of Ongaro's dissertation).`;
    default:
      return term > before.term
        ? `${node} learns of term ${term} and becomes a follower (§5.1).`
        : `${node} becomes a follower: ${before.role === 'leader' ? 'it no longer hears a majority' : 'another server leads this term (§5.2)'}.`;
  }
}

/** Explains the entries that a server has removed, appended and committed between two states. */
function logRules(before: ServerState, now: ServerState): readonly string[] {
  const { node, log, commit } = now;
  const rules: string[] = [];
  const isKept = ({ index, term }: ServerState['log'][number]): boolean =>
    log.some((entry) => entry.index === index && entry.term === term);
  // Entries before this index were compacted into a snapshot, so don't report them as removed.
  const first = log[0]?.index ?? commit + 1;
  const removed = before.log.filter((entry) => entry.index >= first && !isKept(entry));
  if (removed.length > 0) {
    rules.push(`${node} removes ${entries(removed)}, because its log must become equal to the leader's (§5.3).`);
  }
  const lastKept = before.log.findLast(isKept)?.index ?? 0;
  const added = log.filter(({ index }) => index > lastKept);
  if (added.length > 0) {
    rules.push(
      now.role === 'leader'
        ? `${node} appends ${entries(added)} to its log and sends it to the others (§5.3).`
        : `${node} appends ${entries(added)}: the entry before is the same as in the leader's log (§5.3).`,
    );
  }
  if (commit > before.commit) rules.push(commitRule(now));
  return rules;
}

function commitRule({ node, role, term, log, commit }: ServerState): string {
  if (role !== 'leader') return `${node} learns from the leader that entry ${commit} is committed (§5.3).`;
  // A leader that commits an entry of an earlier term by counting replicas breaks Raft. The lab allows it on purpose.
  const isOld = log.some((entry) => entry.index === commit && entry.term < term);
  return isOld
    ? `${node} commits entry ${commit} of an earlier term, because a majority has it. The paper forbids this (§5.4.2).`
    : `${node} commits entry ${commit}: it is of this term and on the disks of a majority (§5.4.2).`;
}

function entries(list: ServerState['log']): string {
  return list.map(({ index, text }) => `entry ${index} (${text})`).join(', ');
}
