// Makes a command of an entry in a table of routes.
import type { Field, Fields, Route } from '@grp/host/api';
import type { Command, Interfaces } from '@oclif/core';
import { Args } from './oclif.ts';
import { command, GrpCommand } from './base.ts';
import { flagOf, parseValue } from './flags.ts';
import type { SharedFlags, Traits } from './traits.ts';

/** What an entry does not say of its command. The traits name a flag by its field, even if the field has `typedAs`. */
interface CommandOptions<Name extends string, Result> extends Pick<
  Traits<Name>,
  'oneNode' | 'onlyPrints' | 'formatLevel' | 'shared' | 'protections'
> {
  /** Its `request` chooses the node (default: `GrpCommand`). */
  readonly Base?: typeof GrpCommand;
  /** Returns undefined for success. */
  readonly exitCodeOf?: (response: Result) => number | undefined;
}

/** `/v1/raft/promote` as `grp raft promote`: sends the request and prints the response. */
export function buildCommand<Taken extends Fields, Flags extends Fields, Result extends object>(
  entry: Route<never, Taken, Flags, Result>,
  options: NoInfer<CommandOptions<keyof Flags & string, Result>>,
): Command.Class {
  const route = entry as unknown as Route<never, Fields, Fields, Result>;
  const { summary, description = '', examples = {}, args = {}, flags = {}, text = () => '' } = route;
  const { Base = GrpCommand, exitCodeOf, shared = {}, protections = [], ...traits } = options;
  const flagNames = (fields: readonly string[]): string[] => fields.map((key) => flags[key]?.typedAs ?? key);
  const { sets = [], selects = [], deletes = [] }: SharedFlags = shared;
  return command(Base, {
    summary,
    description,
    examples,
    args: Object.fromEntries(typed(args).map(([name, field]) => [name, argumentOf(field)])),
    flags: flagsOf<Fields>(flags),
    ...traits,
    shared: { sets: flagNames(sets), selects: flagNames(selects), deletes: flagNames(deletes) },
    protections: flagNames(protections),
    async run(given) {
      const values: Readonly<Record<string, unknown>> = { ...given.args, ...given.flags };
      const input = typed({ ...args, ...flags }).map(([name, field, key]) => [key, parseValue(field, values[name])]);
      const response = await this.request(route, Object.fromEntries(input), given.flags);
      const exitCode = exitCodeOf?.(response);
      if (exitCode !== undefined) process.exitCode = exitCode;
      return this.show(response, () => text(response, this.terminal));
    },
  });
}

/** The fields that people can type: the name on the command line, the field, and the name in the request. */
function typed(fields: Fields): readonly (readonly [string, Field<unknown>, string])[] {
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

/** Flags for the fields of a request. */
export function flagsOf<Taken extends Fields>(fields: Taken): FlagsOf<Taken> {
  return Object.fromEntries(typed(fields).map(([name, field]) => [name, flagOf(field)])) as FlagsOf<Taken>;
}

type FlagsOf<Taken extends Fields> = {
  [Name in keyof Taken]: Taken[Name] extends Field<boolean>
    ? Interfaces.BooleanFlag<boolean>
    : Interfaces.OptionFlag<NonNullable<Taken[Name]['value']> | undefined>;
};
