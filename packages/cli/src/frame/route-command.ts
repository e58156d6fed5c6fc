// Makes a command of an entry in a table of routes.
import type { Field, Fields, Route } from '@grp/host/api';
import type { Command, Interfaces } from '@oclif/core';
import { Args } from './oclif.ts';
import { command, GrpCommand } from './base.ts';
import { flagOf, parseValue } from './flags.ts';

/** Any entry of the table. Its arguments and flags are only known when the program runs. */
// eslint-disable-next-line typescript/no-explicit-any
type AnyRoute = Route<never, any, any, any>;

/**
 * `/v1/raft/promote` as `grp raft promote`: sends the request and prints the response.
 * @param Base its `request` chooses the node
 * @param exitCodeOf undefined: success
 */
export function buildCommand(
  route: AnyRoute,
  Base: typeof GrpCommand = GrpCommand,
  exitCodeOf?: (response: never) => number | undefined,
): Command.Class {
  const { summary, description = '', examples = {}, args = {}, flags = {}, text = () => '' } = route;
  return command(Base, {
    summary,
    description,
    examples,
    args: Object.fromEntries(typed(args).map(([name, field]) => [name, argumentOf(field)])),
    flags: flagsOf<Fields>(flags),
    async run(given) {
      const values: Readonly<Record<string, unknown>> = { ...given.args, ...given.flags };
      const input = typed({ ...args, ...flags }).map(([name, field, key]) => [key, parseValue(field, values[name])]);
      const response: object = await this.request(route, Object.fromEntries(input), given.flags);
      const exitCode = exitCodeOf?.(response as never);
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
