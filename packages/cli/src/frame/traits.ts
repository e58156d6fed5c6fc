// A command's "traits" are the facts that the common code in `GrpCommand` (base.ts) needs before it runs the command.
// They say, for example, whether the command may fail over to another node, and which of its flags may take a value
// from the environment or a config file. Each command declares its traits in its definition.
import type { Interfaces } from '@oclif/core';

/** A value, or a function that calculates it from the parsed command line. */
type Depending<Value, Line> = Value | ((line: Line) => Value);

/** The parsed command line of any command. */
export interface CommandLine {
  readonly args: Readonly<Record<string, unknown>>;
  readonly flags: Readonly<Record<string, unknown>>;
}

/** The traits of a command. `Flag` is the union of its flags' names, so the compiler rejects a misspelt name. */
export interface Traits<Flag extends string = string, Line = CommandLine> {
  /**
   * True if the command changes or checks one particular node, and must therefore ask only the first node in `--node`.
   * For example, with `GRP_NODE=A,B` and A down, `node stop` must not stop B. False if the command may fail over to
   * another node, or asks no node at all.
   */
  readonly oneNode: Depending<boolean, Line>;
  /** True if the command does nothing but print, so that it can exit when stdout is closed. `--watch` implies this. */
  readonly onlyPrints?: Depending<boolean, Line>;
  /**
   * The flags that may take a value from their `GRP_*` variable or from the file that `GRP_CONFIG` names (default:
   * none). See shared-flags.ts.
   */
  readonly shared?: SharedFlags<Flag>;
  /**
   * The flags that make the command delete more, or delete without asking. They are accepted only on the command line.
   * Even the file given with `--config` cannot set them, because its `recursive: true` may be meant for `dfs put`.
   */
  readonly typedOnly?: readonly Flag[];
  /** Which values the command takes from a node's config file (default: the `commonFlags` of `node start`). */
  readonly nodeFile?: NodeFileUse<Flag>;
  /**
   * Set for a command that starts nodes. Such a command loads the roles in `--role`, and uses the whole config file.
   */
  readonly startsNodes?: NodeStart<Flag>;
}

/** The flags that a shared value can concern, grouped by their effect. */
export interface SharedFlags<Flag extends string = string> {
  /** The command uses the value silently. */
  readonly sets?: readonly Flag[];
  /** The command uses the value, and warns of it first. */
  readonly selects?: readonly Flag[];
  /** The command refuses to run if a variable or any config file sets the flag, unless the flag is also typed. */
  readonly deletes?: readonly Flag[];
}

/** How a command that does not start nodes reads a node's config file. `valuesFor` in sources.ts applies this. */
export interface NodeFileUse<Flag extends string = string> {
  /** If true, the command takes all values that it does not skip, because it checks the node's settings. */
  readonly takesAll?: boolean;
  /** Flags to ignore in a file that is clearly a node's. */
  readonly skips?: readonly Flag[];
  /** Like `skips`, but these flags are also ignored in a file that a node may share with other commands. */
  readonly alwaysSkips?: readonly Flag[];
}

/**
 * What the help and other commands need to know about a command that starts nodes. It must be plain data, because it is
 * stored in oclif's manifest, the generated JSON file that describes all commands.
 */
export interface NodeStart<Flag extends string = string> {
  /** The flags that most people need. `--help --all` shows the others. */
  readonly usualFlags: readonly Flag[];
  /** The flags that mean the same in other commands. `timeout`, `group` and `allow`, for example, do not. */
  readonly commonFlags?: readonly Flag[];
  /** Flags that most nodes have and few other commands do. They help to recognize a config file as a node's. */
  readonly networkFlags?: readonly Flag[];
}

/** The traits that can depend on the command line, evaluated for one command line. */
export interface LineTraits {
  readonly oneNode: boolean;
  readonly onlyPrints: boolean;
}

export function lineTraits({ oneNode, onlyPrints = false }: Traits, line: CommandLine): LineTraits {
  const valueOf = (trait: Depending<boolean, CommandLine>): boolean =>
    typeof trait === 'function' ? trait(line) : trait;
  return {
    oneNode: valueOf(oneNode),
    onlyPrints: valueOf(onlyPrints) || line.flags['watch'] === true,
  };
}

/** Whether any of these flag values is set. A switch that was not given is undefined, not false. */
export function anyGiven(...values: readonly unknown[]): boolean {
  return values.some((value) => value !== undefined);
}

/** A command that starts nodes, as oclif lists it. */
export interface StartCommand extends NodeStart {
  readonly flags: Interfaces.Config['commands'][number]['flags'];
}

/** Returns the commands that start nodes. With a manifest, their code is not loaded. */
export function startCommands({ commands }: Pick<Interfaces.Config, 'commands'>): readonly StartCommand[] {
  return commands.flatMap(({ startsNodes, flags }) =>
    startsNodes === undefined ? [] : { ...(startsNodes as NodeStart), flags },
  );
}
