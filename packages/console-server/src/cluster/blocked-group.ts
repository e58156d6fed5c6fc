// Parses the reason that a member of a multicast group (gms) reports when the group is "blocked", which means that it
// has lost its majority. Members of all releases report this as prose that includes advice (see `describeLostMajority`
// in @grp/gms), for example:
//
//   1 of 2 members do not respond (n3), and the group needs a majority: REMEDY. If n3 has ended permanently, run …
//
// The console takes this text apart so that it can show the problem and the advice separately. It also knows more than
// the member does, and drops the advice to declare a node dead if that node is known to be running.
import { listText } from '@grp/core/internal';

/** What a member says about its blocked group. */
export interface BlockedGroup {
  /** The names of the members that do not respond. If there are many, the reason names only the first few. */
  readonly lost: readonly string[];
  /** For example `n3 does not respond (1 of 2 members)`. */
  readonly problem: string;
  /** How to make the group continue. Undefined if repairing the network or restarting the lost members is enough. */
  readonly remedy: string | undefined;
}

const lostMajority =
  /(\d+) of (\d+) members do not respond \((.+?)\), and the group needs a majority: (.+?)(?:\. If |; no response |$)/;
/** Matches the advice that `grp node forget` can unblock the group, together with its warning. */
const declareDead = /\. If \S+ has ended permanently, run "grp node forget \S+ --declare-dead";[^;]*/;

/** Parses the reason why a member is not ready. Returns undefined if the reason is not a lost majority. */
export function parseBlockedGroup(reason: string): BlockedGroup | undefined {
  const [, count, size, names, remedy] = lostMajority.exec(reason) ?? [];
  if (names === undefined || remedy === undefined) {
    return undefined;
  }
  const lost = names
    .split(', ')
    .filter((name) => name !== '…')
    .toSorted((a, b) => a.localeCompare(b, 'en', { numeric: true }));
  const who = listText(lost.length < Number(count) ? [...lost, 'others'] : lost);
  return {
    lost,
    problem: `${who} ${count === '1' ? 'does' : 'do'} not respond (${count} of ${size} members)`,
    remedy: remedy.startsWith('repair the network, or start them again') ? undefined : remedy,
  };
}

/** Shortens the reason of a blocked group to the problem, without the advice. Returns other reasons unchanged. */
export function withoutGroupAdvice(reason: string): string {
  const blocked = parseBlockedGroup(reason);
  return blocked === undefined ? reason : `${blocked.problem}, and the group needs a majority`;
}

/** Whether all the lost members may be dead. If one still responds, declaring them dead could cause a split brain. */
function mayBeDead({ lost }: BlockedGroup, responding: readonly string[]): boolean {
  return !lost.some((name) => responding.includes(name));
}

/** Removes the advice to declare a member dead from `reason`, if any lost member is among the `responding` nodes. */
export function safeReason(reason: string, responding: readonly string[]): string {
  const blocked = parseBlockedGroup(reason);
  return blocked === undefined || mayBeDead(blocked, responding) ? reason : reason.replace(declareDead, '');
}

/** One thing that an operator can do. */
interface Choice {
  readonly todo: string;
  readonly commands: readonly string[];
}

/**
 * Returns what an operator can do for a blocked group, other than restarting the lost members or repairing the network.
 * @param responding the nodes that are known to respond
 * @param member the blocked node, to which the suggested commands must be sent
 */
export function blockedGroupAdvice(
  blocked: BlockedGroup,
  responding: readonly string[],
  member: { readonly name: string; readonly http: string | undefined } | undefined,
): readonly Choice[] {
  const { lost, remedy } = blocked;
  const choices: Choice[] = remedy === undefined ? [] : [{ todo: `For the multicast group, ${remedy}.`, commands: [] }];
  if (!mayBeDead(blocked, responding)) {
    return choices;
  }
  const [has, it] = lost.length === 1 ? ['has', 'it'] : ['have', 'them'];
  const where = member !== undefined && member.http === undefined ? ` on ${member.name}` : '';
  const todo = `If ${listText(lost)} ${has} ended permanently, declare ${it} dead${where}. In a partition, that risks a split brain:`;
  const flag = member?.http === undefined ? '' : ` --node ${member.http.replace(/^http:\/\//, '')}`;
  const commands = lost.map((name) => `grp node forget ${name} --declare-dead${flag}`);
  return [...choices, { todo, commands }];
}
