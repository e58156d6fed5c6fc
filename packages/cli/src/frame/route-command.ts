// Generates a command from a route of the HTTP API. A route already declares its help, its arguments and flags
// ("fields"), and how to print its response, so a command that only sends one request needs no code of its own.
import type { Field, Fields, Route } from '@grp/host/api';
import { Args, type Command, type Interfaces } from '@oclif/core';
import { command, GrpCommand } from './base.ts';
import { flagOf, parseValue } from './flags.ts';
import type { SharedFlags, Traits } from './traits.ts';

/**
 * What a command needs in addition to its route. In these traits, a flag goes by its field's key, even if `typedAs`
 * gives it a different name on the command line.
 */
interface CommandOptions<Name extends string, Result> extends Pick<Traits<Name>, 'oneNode' | 'onlyPrints' | 'shared'> {
  /** The command's base class, whose `request` method chooses the node to ask (default: `GrpCommand`). */
  readonly Base?: typeof GrpCommand;
  /** Returns the exit code for a response, or undefined for success. */
  readonly exitCodeOf?: (response: Result) => number | undefined;
}

/**
 * Creates a command that sends the route's request and prints the response. For example, the route `/v1/raft/promote`
 * becomes `grp raft promote`.
 */
export function buildCommand<Taken extends Fields, Flags extends Fields, Result extends object>(
  entry: Route<never, Taken, Flags, Result>,
  options: NoInfer<CommandOptions<keyof Flags & string, Result>>,
): Command.Class {
  const route = entry as unknown as Route<never, Fields, Fields, Result>;
  const { summary, description = '', examples = {}, args = {}, flags = {}, text = () => '' } = route;
  const { Base = GrpCommand, exitCodeOf, shared = {}, ...traits } = options;
  const flagNames = (fields: readonly string[]): string[] => fields.map((key) => flags[key]?.typedAs ?? key);
  const { sets = [], selects = [], deletes = [] }: SharedFlags = shared;
  return command(Base, {
    summary,
    description,
    examples,
    args: Object.fromEntries(typedFields(args).map(([name, field]) => [name, argumentOf(field)])),
    flags: flagsOf<Fields>(flags),
    ...traits,
    shared: { sets: flagNames(sets), selects: flagNames(selects), deletes: flagNames(deletes) },
    async run(given) {
      const values: Readonly<Record<string, unknown>> = { ...given.args, ...given.flags };
      const input = typedFields({ ...args, ...flags }).map(([name, field, key]) => [
        key,
        parseValue(field, values[name]),
      ]);
      const response = await this.request(route, Object.fromEntries(input), given.flags);
      const exitCode = exitCodeOf?.(response);
      if (exitCode !== undefined) process.exitCode = exitCode;
      return this.show(response, () => text(response, this.terminal));
    },
  });
}

/**
 * Returns the fields that can be given on the command line, which are those with a help text. Each entry has the name
 * on the command line, the field itself, and its key in the request.
 */
function typedFields(fields: Fields): readonly (readonly [string, Field<unknown>, string])[] {
  const helped = Object.entries(fields).filter(([, { help }]) => help !== '');
  return helped.map(([key, field]) => [field.typedAs ?? key, field, key]);
}

function argumentOf({ help, isOptional, schema }: Field<unknown>) {
  return Args.string({
    description: help,
    required: !isOptional,
    ignoreStdin: true,
    multiple: schema.type === 'array',
  });
}

/** Creates oclif flags for the fields of a request. */
export function flagsOf<Taken extends Fields>(fields: Taken): FlagsOf<Taken> {
  return Object.fromEntries(typedFields(fields).map(([name, field]) => [name, flagOf(field)])) as FlagsOf<Taken>;
}

type FlagsOf<Taken extends Fields> = {
  [Name in keyof Taken]: Taken[Name] extends Field<boolean>
    ? Interfaces.BooleanFlag<boolean>
    : Interfaces.OptionFlag<NonNullable<Taken[Name]['value']> | undefined>;
};
