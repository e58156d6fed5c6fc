// Finds the values of the flags that are not "typed", that is, not on the command line. A flag's `GRP_*` variable wins
// over the config file. `GrpCommand.parse` (base.ts) has `FlagResolver` add these values to the command line as flags,
// and lets oclif, the CLI framework, parse the result.
//
// The hard part is that a value that was not typed may be meant for a different command. All commands see the same
// variables and the same file in `GRP_CONFIG`, so values from there are called "shared". A file in `--config` may also
// have been written for a node. The "traits" of each command (traits.ts) therefore say which of these values it
// accepts, and shared-flags.ts and sources.ts have the rules. These traits matter here:
// - `shared`: the command's own flags that accept shared values. Global flags and connection flags always accept them.
// - `typedOnly`: destructive flags that not even the file in `--config` can set.
// - `nodeFile`: which values the command takes from a file that was written for a node.
// - `startsNodes`: the command starts nodes, so it uses the whole file and loads custom roles. A "role" is a service
//   that a node runs, such as kv, and a custom role is one that a user has written.
import type { Config, Interfaces } from '@oclif/core';
import { loadGivenRoles, noRoles } from '../roles/given.ts';
import { otherRolesIn } from '../roles/names.ts';
import { type ConfigTable, readConfigFile, refuseClusterFile, type Section, parseSettings } from './config-file.ts';
import { cliError } from './errors.ts';
import { globalFlags } from './flags.ts';
import { expandPath } from './paths.ts';
import { refuseRemovedFlags } from './removed-flags.ts';
import { refuseDeletingValues, sharedEffect, sharedValueNotes } from './shared-flags.ts';
import { droppedFlags, misspeltVariables, sourcesOf, valuesFor, type ValueSource } from './sources.ts';
import { startCommands, type Traits } from './traits.ts';
import {
  type FileValues,
  completeArgv,
  envName,
  givenFlags,
  normalizeChoices,
  wantsJson,
  refuseTypographicFlags,
} from './values.ts';

/** The command whose flags are resolved. */
interface ResolvedCommand {
  /** Its words, separated by colons, such as `kv:put`. */
  readonly id: string;
  /** Its own flags, without the global flags. */
  readonly flags: Interfaces.FlagInput;
  readonly traits: Traits;
  /** oclif's description of the program, with all its commands. */
  readonly program: Config;
  /** Prints a note, unless `--json` is given. */
  readonly say: (line: string) => void;
  /** Prints a warning even with `--json`, unless it was printed before. */
  readonly warnOnce: (line: string) => void;
}

export interface Reading {
  /** False if a running node reads its flags again. */
  readonly isFirst: boolean;
}

/** What `#readUntyped` needs to find values for the flags that are not on the command line. */
interface UntypedInput extends Reading {
  /** The config file, if any: its path, its content (`table`), and whether `GRP_CONFIG` names it (`isShared`). */
  readonly config: ConfigTable | undefined;
  /** The environment without the variables of the `unshared` flags. */
  readonly environment: NodeJS.ProcessEnv;
  /** The flags that accept no value from a variable or from the file in `GRP_CONFIG`. */
  readonly unshared: readonly string[];
}

export class FlagResolver {
  /** The settings in the config file, by role. */
  sections: Readonly<Record<string, Section>> = {};
  /** The custom roles in `--role`, and the flags that they add. Only a command that starts nodes loads them. */
  customRoles = noRoles;
  /** The flags that got their value from a variable or the config file, so that messages can name the source. */
  sources: readonly ValueSource[] = [];
  readonly #command: ResolvedCommand;
  /** The config file, if there is one. */
  #config: ConfigTable | undefined;

  constructor(command: ResolvedCommand) {
    this.#command = command;
  }

  /**
   * Returns what oclif should parse: the command line with the values from variables and the config file, and the
   * command's flags with those of its custom roles.
   */
  async complete(
    argv: string[],
    { isFirst }: Reading,
  ): Promise<{ readonly argv: string[]; readonly flags: Interfaces.FlagInput }> {
    const { id, flags: own, traits, program } = this.#command;
    const config = await readConfigFile(argv, process.env);
    if (config !== undefined) refuseClusterFile(config, Object.keys(own));
    this.#config = config;
    if (isFirst) refuseRemovedFlags(id, argv, process.env, config);

    // Custom roles add flags, so they must be loaded before parsing. A node that is already running cannot load more.
    if (this.#startsNodes && isFirst) {
      this.customRoles = await loadGivenRoles(otherRolesIn(argv, process.env, config?.table['role']), program);
    }

    // Hide the variables of the flags that accept no shared values.
    const sharing = { flags: own, shared: traits.shared };
    const unshared = Object.keys(own).filter((name) => sharedEffect(sharing, name) === undefined);
    const environment = without(process.env, unshared.map(envName));
    // Also unlink these flags from their variables, or oclif would read the variables itself.
    const withoutVariables = Object.fromEntries(unshared.map((name) => [name, { ...own[name], env: undefined }]));
    const flags = { ...own, ...withoutVariables, ...this.customRoles.flags } as typeof own;
    const flagTable = { ...globalFlags, ...flags };
    refuseTypographicFlags(argv, flagTable);

    const file = await this.#readUntyped(argv, flagTable, { config, environment, unshared, isFirst });
    return { flags, argv: [...normalizeChoices(completeArgv(argv, flagTable, environment, file), flagTable)] };
  }

  /**
   * Warns if a shared value selects data. Values from `--config` need no warning, because the user chose that file for
   * this command.
   */
  warnOfSharedValues(parsedFlags: Readonly<Record<string, unknown>>): void {
    const { flags, traits, warnOnce } = this.#command;
    const config = this.#config;
    const shared = this.sources.filter(({ source }) => source !== config?.file || config.isShared);
    for (const line of sharedValueNotes({ flags, shared: traits.shared }, shared, parsedFlags)) warnOnce(line);
  }

  /**
   * Handles the flags that are not on the command line. Records in `sources` where their values come from, and warns
   * about values that are ignored and variables that look misspelt. Returns the values from the config file that this
   * command accepts.
   */
  async #readUntyped(
    argv: readonly string[],
    flagTable: Interfaces.FlagInput,
    { config, environment, unshared, isFirst }: UntypedInput,
  ): Promise<FileValues> {
    const { typedOnly = [] } = this.#command.traits;
    const typed = givenFlags(argv, flagTable);
    const missing = Object.keys(flagTable).filter((name) => !typed.has(name));

    // Drop the file's values that this command must not take. Warn only if the user chose the file with `--config`.
    const inFile = config === undefined ? {} : await this.#readFileValues(config, argv, missing);
    const file = without(inFile, config?.isShared === true ? unshared : typedOnly);
    const ignored = config?.isShared === false ? typedOnly.filter((flag) => flag in inFile && !typed.has(flag)) : [];
    for (const flag of ignored) {
      this.#command.warnOnce(`grp: ${flag} in ${config?.file} is not used. This command takes only --${flag}.`);
    }
    const sources = sourcesOf(missing, environment, { name: config?.file, values: file });
    refuseDeletingValues({ flags: flagTable, shared: this.#command.traits.shared }, sources);
    this.sources = sources;

    if (isFirst) {
      const notes = misspeltVariables(process.env, Object.keys(flagTable), () => this.#allFlags());
      for (const line of notes) this.#command.say(line);
    }
    return file;
  }

  /** Returns the config file if the flag has got its value from there. */
  fileThatSets(flag: string): string | undefined {
    return this.sources.find((one) => one.flag === flag && one.source === this.#config?.file)?.source;
  }

  /** Returns the path that a flag's variable or else the config file names, even if the flag is also typed. */
  untypedValue(flag: string): string | undefined {
    const variable = process.env[envName(flag)];
    if (variable) return expandPath(variable, envName(flag));
    const value = this.#config?.table[flag];
    return typeof value === 'string' ? expandPath(value, `${flag} in the config file`) : undefined;
  }

  /** Returns the names of the flags of all commands, and of the custom roles that are loaded. */
  #allFlags(): ReadonlySet<string> {
    return new Set([...this.#command.program.commands, this.customRoles].flatMap(({ flags }) => Object.keys(flags)));
  }

  /**
   * Checks the config file, stores its sections in `this.sections`, and returns its values for flags. A command that
   * starts nodes gets all values. Other commands do not get those that are meant only for a node.
   * @param missing the flags that are not on the command line
   */
  async #readFileValues(config: ConfigTable, argv: readonly string[], missing: readonly string[]): Promise<FileValues> {
    const known = this.#allFlags();
    // Only a command that starts nodes loads custom roles. If the file is used with such a role, other commands
    // cannot know the role's flags, so they skip unknown keys instead of rejecting them. The node checks those keys.
    const mayHaveUnknownFlags = !this.#startsNodes && otherRolesIn([], process.env, config.table['role']).length > 0;
    const { sectionFlags } = await import('../roles/flags.ts'); // lazily, because it loads the flags of all roles
    const roles = sectionFlags(this.customRoles.roles);
    const entries = Object.entries(config.table).filter(
      ([key]) => !mayHaveUnknownFlags || known.has(key) || roles.has(key),
    );
    const { flags, sections } = parseSettings({ ...config, table: Object.fromEntries(entries) }, [...known], roles);
    this.sections = sections;
    await this.#checkUnused(Object.keys(flags), config, argv);
    if (this.#startsNodes) return flags;

    // Leave out the values that are meant for a node, and warn if one of them would have set a flag of this command.
    const taken = valuesFor(this.#command.traits.nodeFile ?? {}, {
      values: flags,
      hasSections: Object.keys(config.table).some((key) => roles.has(key)),
      ownFlags: Object.keys({ ...globalFlags, ...this.#command.flags }),
      starts: startCommands(this.#command.program),
    });
    const unset = missing.filter((flag) => !process.env[envName(flag)]);
    for (const flag of droppedFlags(unset, flags, taken)) {
      this.#command.warnOnce(
        `grp: ${flag} in ${config.file} is a setting of a node. This command takes only --${flag}.`,
      );
    }

    // The CA by which a node verifies the other nodes also verifies the node itself. A command with `--fingerprint`
    // does not take it, because a CA would replace the fingerprint from its flag, its invitation or its saved login.
    const { 'tls-trust': trust } = flags;
    const hasFingerprint = Object.hasOwn(this.#command.flags ?? {}, 'fingerprint');
    return trust === undefined || hasFingerprint ? taken : { 'tls-ca': trust, ...taken };
  }

  get #startsNodes(): boolean {
    return this.#command.traits.startsNodes !== undefined;
  }

  /**
   * Reports flags in the config file that this command does not have:
   * - For a command that starts nodes, this is an error, because a node must not silently run without a setting. If the
   *   file comes from `GRP_CONFIG`, it is only a note, because the setting may be meant for another command.
   * - Any other command may be given a node's file, so it tolerates the flags of the commands that start nodes. It
   *   prints a note about the remaining ones, unless the file comes from `GRP_CONFIG`.
   * @throws GrpError CLI_CONFIG_INVALID
   */
  async #checkUnused(
    settings: readonly string[],
    { file, isShared }: ConfigTable,
    argv: readonly string[],
  ): Promise<void> {
    const { id } = this.#command;
    const startsNodes = this.#startsNodes;
    const others = startsNodes ? [] : startCommands(this.#command.program).map(({ flags }) => flags);
    const tables = [globalFlags, this.#command.flags, this.customRoles.flags, ...others];
    const unused = settings.filter((name) => !tables.some((table) => Object.hasOwn(table ?? {}, name)));
    if (unused.length === 0 || (isShared && !startsNodes)) return;
    const problems = `"${id.replace(':', ' ')}" does not use ${unused.join(', ')}`;
    if (startsNodes && !isShared) throw cliError('CLI_CONFIG_INVALID', { context: { file, problems } });
    if (!wantsJson(argv, process.env)) this.#command.say(`${file}: ${problems}.`);
  }
}

function without<Value>(values: Readonly<Record<string, Value>>, names: readonly string[]): Record<string, Value> {
  // Avoid a needless copy. On Windows, `process.env` is case-insensitive, but a copy of it is not.
  if (names.length === 0) return values;
  return Object.fromEntries(Object.entries(values).filter(([name]) => !names.includes(name)));
}
