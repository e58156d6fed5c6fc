// What the frame must know of a command before it runs it. Each command declares these traits in its definition.
import type { Interfaces } from '@oclif/core';

/** A value, or a function that calculates it from the parsed command line. */
type Depending<Value, Line> = Value | ((line: Line) => Value);

/** The parsed command line of any command. */
export interface CommandLine {
  readonly args: Readonly<Record<string, unknown>>;
  readonly flags: Readonly<Record<string, unknown>>;
}

/** The traits of a command. `Flag` is the name of one of its flags, so the compiler refuses all other names. */
export interface Traits<Flag extends string = string, Line = CommandLine> {
  /**
   * True: it changes or checks one node, so it asks only the first one in `--node`. For example, with `GRP_NODE=A,B` and
   * A down, `node stop` must not stop B. False: it may fail over to another node, or it asks none.
   */
  readonly oneNode: Depending<boolean, Line>;
  /** True: it has no other work than its output, so it ends when stdout is closed. `--watch` implies this. */
  readonly onlyPrints?: Depending<boolean, Line>;
  /** The highest format level that it can need (default: 1). It tells the operator if it has raised the level. */
  readonly formatLevel?: Depending<number, Line>;
  /** The flags that take a value from their `GRP_*` variable or from the file of `GRP_CONFIG` (default: none). */
  readonly shared?: SharedFlags<Flag>;
  /**
   * The flags that make it remove more, or without a prompt. They count only on the command line, not even in the file of
   * `--config`, where `recursive: true` may be meant for `dfs put`.
   */
  readonly typedOnly?: readonly Flag[];
  /**
   * The switches without which it allows more, checks less, or changes what it should have left alone. It fails if the
   * variable of such a switch is neither true nor false.
   */
  readonly protections?: readonly Flag[];
  /** What it takes from the config file of a node (default: the `commonFlags` of `node start`). */
  readonly nodeFile?: NodeFileUse<Flag>;
  /** Only for a command that starts nodes. It then loads the roles of `--role`, and takes the whole config file. */
  readonly startsNodes?: NodeStart<Flag>;
}

/** Flags by their effect. A command names a shared value that selects or deletes data before it acts. */
export interface SharedFlags<Flag extends string = string> {
  readonly sets?: readonly Flag[];
  readonly selects?: readonly Flag[];
  readonly deletes?: readonly Flag[];
}

/** How a command that starts no node reads the config file of one. */
export interface NodeFileUse<Flag extends string = string> {
  /** True: it takes all values, because it checks the settings of the node. */
  readonly takesAll?: boolean;
  /** It does not take these from a file that is clearly that of a node. */
  readonly skips?: readonly Flag[];
  /** It does not take these even from a file that other commands may share with the node. */
  readonly alwaysSkips?: readonly Flag[];
}

/** What the help and other commands know of a command that starts nodes. Plain data, because oclif's manifest stores it. */
export interface NodeStart<Flag extends string = string> {
  /** The flags that most people need. `--help --all` shows the others. */
  readonly usualFlags: readonly Flag[];
  /** The flags that mean the same in other commands. `timeout`, `group` and `allow`, for example, do not. */
  readonly commonFlags?: readonly Flag[];
  /** Most nodes have these flags, and few other commands do. So a file with one of them is that of a node. */
  readonly networkFlags?: readonly Flag[];
}

/** The traits that depend on the command line. */
export interface LineTraits {
  readonly oneNode: boolean;
  readonly onlyPrints: boolean;
  readonly formatLevel: number;
}

/** Evaluates the traits for one command line. */
export function lineTraits({ oneNode, onlyPrints = false, formatLevel = 1 }: Traits, line: CommandLine): LineTraits {
  const valueOf = <Value extends boolean | number>(trait: Depending<Value, CommandLine>): Value =>
    typeof trait === 'function' ? trait(line) : trait;
  return {
    oneNode: valueOf(oneNode),
    onlyPrints: valueOf(onlyPrints) || line.flags['watch'] === true,
    formatLevel: valueOf(formatLevel),
  };
}

/** Whether any of these flags has a value. A switch has none unless it is given. */
export function anyGiven(...values: readonly unknown[]): boolean {
  return values.some((value) => value !== undefined);
}

/** A command that starts nodes, as oclif lists it. */
export interface StartCommand extends NodeStart {
  readonly flags: Interfaces.Config['commands'][number]['flags'];
}

/** A program that embeds `COMMANDS` may have made its manifest with 0.7.0. These commands have no `startsNodes` there. */
const releasedStarts: readonly string[] = ['node:start', 'cluster:up'];

/** The commands that start nodes. With a current manifest, this loads none of them. */
export async function startCommands({
  commands,
}: Pick<Interfaces.Config, 'commands'>): Promise<readonly StartCommand[]> {
  const starts: StartCommand[] = [];
  for (const listed of commands) {
    const isOutdated = listed['startsNodes'] === undefined && releasedStarts.includes(listed.id);
    const { startsNodes } = (isOutdated ? await listed.load() : listed) as { readonly startsNodes?: NodeStart };
    if (startsNodes !== undefined) starts.push({ ...startsNodes, flags: listed.flags });
  }
  return starts;
}
