// A finding, and the parts of its sentences.
import type { Advice } from './advice.ts';

/** A problem of a cluster, as an operator needs to know it. All texts are parts of one line. */
export interface Finding extends Advice {
  readonly level: 'well' | 'notice' | 'trouble';
  /** With the level `trouble`. `redundancy`: other nodes still give every service. Older releases do not report it. */
  readonly loses?: 'redundancy' | 'service';
  /** Without a full stop, because the time may follow. */
  readonly what: string;
  /** The nodes for which it explains why they are not ready. Older releases do not report it. */
  readonly nodes?: readonly string[];
  /** In wall-clock ms. */
  readonly since?: number | undefined;
  readonly why?: string;
  /** What it means for users, and how many more nodes may fail. */
  readonly effect?: string;
}

/** One sentence about a problem, and what it means. */
export interface Statement extends Pick<Finding, 'what' | 'since' | 'why' | 'effect'> {
  /** Instead of `since`, if it names nodes that have failed at different times. */
  readonly firstSince?: number | undefined;
}

/** A finding for people. One about unreachable nodes also stands for the findings that follow from it. */
export interface Headline extends Finding, Statement {
  readonly effects?: readonly Statement[];
  /** Instead of `todo` and `commands`. */
  readonly advice?: readonly Advice[];
}

/** A finding with what is needed to trace it to unreachable nodes. */
export interface Traced extends Finding {
  /** If one of these nodes is unreachable, that explains the finding. */
  readonly about?: readonly string[];
  /** `absence`: it says that these nodes are unreachable. `blocks`: somebody has cut links on purpose. */
  readonly topic?: 'absence' | 'outage' | 'files' | 'blocks';
}

/** A finding as programs get it. */
export function plainFinding({ about: _about, topic: _topic, ...finding }: Traced): Finding {
  return finding;
}

/** A finding as plain text: its sentence, its effects and its advice, with a line for each command. */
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

/** Nodes that fail within this time fail together, for instance because one switch does. */
export const togetherMs = 3_000;

/** Items share a sentence only if its time is true for each of them. The oldest come first, those without a time last. */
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

export const is = (names: readonly string[]): string => (names.length === 1 ? 'is' : 'are');
export const does = (names: readonly string[]): string => (names.length === 1 ? 'does' : 'do');
