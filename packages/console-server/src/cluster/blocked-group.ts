// A multicast group that has lost its majority. Members of all releases say so in one long sentence, with advice in it.
import { listText } from '@grp/core';

/** What a member says about its blocked group. */
export interface BlockedGroup {
  /** The first few members that it does not hear. */
  readonly lost: readonly string[];
  /** For example `n3 does not respond (1 of 2 members)`. */
  readonly problem: string;
  /** How the group can continue, if it is not enough to start the lost members. */
  readonly remedy: string | undefined;
}

const lostMajority =
  /(\d+) of (\d+) members do not respond \((.+?)\), and the group needs a majority: (.+?)(?:\. If |; no response |$)/;
const declareDead = /\. If \S+ has ended permanently, run "grp node forget \S+ --declare-dead";[^;]*/;

/** Reads why a member accepts no messages. Returns undefined if it has another reason. */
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

/** A reason without the advice of a blocked group. Other reasons stay as they are. */
export function withoutGroupAdvice(reason: string): string {
  const blocked = parseBlockedGroup(reason);
  return blocked === undefined ? reason : `${blocked.problem}, and the group needs a majority`;
}

/** Whether the lost members may be dead. If one of them responds, to declare them dead can give a split brain. */
function mayBeDead({ lost }: BlockedGroup, responding: readonly string[]): boolean {
  return !lost.some((name) => responding.includes(name));
}

/** A reason without its advice to declare a member dead, if a lost member is known to respond. */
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
 * The choices besides starting the lost members and repairing the network.
 * @param responding the nodes that are known to respond
 * @param member the blocked node, which the commands must ask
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
