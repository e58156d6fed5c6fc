// Defines a "finding", which describes one problem of a cluster to an operator, and helpers for wording it.
//
// A finding is stored as the parts of a text, so that the web page and the CLI can each lay it out and format its time.
// `findingText` joins the parts as "WHAT since TIME: WHY. EFFECT TODO", with the commands below.
import type { Advice } from './advice.ts';

/** A problem of a cluster, with its cause, its effect and advice for the operator. Its texts form a single line. */
export interface Finding extends Advice {
  /** `well` is used only for the finding that says that nothing is wrong. */
  readonly level: 'well' | 'notice' | 'trouble';
  /**
   * What the cluster has lost, if the level is `trouble`. With `redundancy`, other nodes still provide every service.
   * With `service`, something no longer works.
   */
  readonly loses?: 'redundancy' | 'service';
  /** The problem, such as "n3 is down". It has no full stop, because the time may follow. */
  readonly what: string;
  /** The nodes that are not ready because of this problem. */
  readonly nodes?: readonly string[];
  /** When the problem began, in wall-clock milliseconds. */
  readonly since?: number | undefined;
  readonly why?: string;
  /** What the problem means for users, and how many more nodes may fail. */
  readonly effect?: string;
}

/** The descriptive part of a finding, without its level and advice. */
export interface Statement extends Pick<Finding, 'what' | 'since' | 'why' | 'effect'> {
  /**
   * Replaces `since` if the statement names nodes that failed at different times. It is the earliest of these times.
   */
  readonly firstSince?: number | undefined;
}

/**
 * A finding as it is shown to people. The headline about unreachable nodes also includes the findings that result from
 * their absence.
 */
export interface Headline extends Finding, Statement {
  /** The problems that result from this one. */
  readonly effects?: readonly Statement[];
  /** The operator's options. A headline that combines several findings has this instead of `todo` and `commands`. */
  readonly advice?: readonly Advice[];
}

/** A finding with the internal fields that headlines.ts needs to trace it back to unreachable nodes. */
export interface Traced extends Finding {
  /** If one of these nodes is unreachable, that explains the finding. */
  readonly about?: readonly string[];
  /**
   * The part that the finding plays in a headline:
   * - `absence`: it says that the nodes in `about` are unreachable.
   * - `outage`: a Raft group accepts no writes.
   * - `files`: files cannot be stored or read, or lack replicas.
   * - `blocks`: somebody has cut network links on purpose, with `grp node faults`.
   */
  readonly topic?: 'absence' | 'outage' | 'files' | 'blocks';
}

/** Removes the internal fields, which are not part of the API. */
export function plainFinding({ about: _about, topic: _topic, ...finding }: Traced): Finding {
  return finding;
}

/**
 * Formats a finding as plain text: its sentence, its effects and its advice, with each command on a line of its own.
 * @param timeOf formats a time that is given in wall-clock milliseconds
 */
export function findingText(finding: Headline, timeOf: (ms: number) => string): string {
  const { todo, commands, effects = [], advice = [] } = finding;
  const sentence = [statementText(finding, timeOf), todo].filter(Boolean).join(' ');
  return [
    sentence,
    ...commandLines(commands),
    ...effects.map((effect) => statementText(effect, timeOf)),
    ...advice.flatMap((one) => [one.todo ?? '', ...commandLines(one.commands)]),
  ].join('\n');
}

function statementText({ what, since, firstSince, why, effect }: Statement, timeOf: (ms: number) => string): string {
  const parts = [
    what,
    since !== undefined && ` since ${timeOf(since)}`,
    firstSince !== undefined && `, the first since ${timeOf(firstSince)}`,
    why !== undefined && `: ${why}`,
    '.',
    effect && ` ${effect}`,
  ];
  return parts.filter(Boolean).join('');
}

function commandLines(commands: readonly string[] = []): readonly string[] {
  return commands.map((command) => `  ${command}`);
}

/** Nodes that fail within this time of each other are treated as one failure. They may share a switch, for example. */
export const togetherMs = 3_000;

/**
 * Groups items by time, so that a sentence such as "n1 and n2 are down since 12:00" is true for every item that it
 * names. A group holds the items that are less than `togetherMs` later than its earliest one, whose time is `since`.
 * The oldest group comes first, and the items without a time form the last group.
 */
export function byTime<Item>(
  items: readonly Item[],
  timeOf: (item: Item) => number | undefined,
): readonly { readonly since: number | undefined; readonly same: readonly [Item, ...Item[]] }[] {
  const starts: number[] = [];
  for (const time of items.flatMap((item) => timeOf(item) ?? []).toSorted((a, b) => a - b)) {
    if (time - (starts.at(-1) ?? -Infinity) >= togetherMs) starts.push(time);
  }
  const startOf = (item: Item): number | undefined => starts.findLast((start) => start <= (timeOf(item) ?? -Infinity));
  return [...starts, undefined].flatMap((since) => {
    const [first, ...others] = items.filter((item) => startOf(item) === since);
    return first === undefined ? [] : { since, same: [first, ...others] as const };
  });
}

export function earliest(times: readonly (number | undefined)[]): number | undefined {
  const known = times.filter((time) => time !== undefined);
  return known.length === 0 ? undefined : Math.min(...known);
}

export function latest(times: readonly (number | undefined)[]): number | undefined {
  const known = times.filter((time) => time !== undefined);
  return known.length === 0 ? undefined : Math.max(...known);
}

export const is = (names: readonly string[]): string => (names.length === 1 ? 'is' : 'are');
export const does = (names: readonly string[]): string => (names.length === 1 ? 'does' : 'do');
