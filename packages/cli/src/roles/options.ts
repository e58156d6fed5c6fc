// The options of roles, from their flags and from their sections of the config file. grp's roles and other people's
// are read in the same way.
import { roleFlags } from '@grp/node/api';
import type { GrpCommand } from '../frame/base.ts';
import type { NodeTemplate, OwnRoleSpec } from '../commands/node/run.ts';
import { checkOwnFlags, optionsOfFlags } from './flags.ts';

type Options = Readonly<Record<string, unknown>>;
type Given = Pick<GrpCommand, 'ownRoles' | 'sections'>;

/** The options that a section gives. Only then are the definitions loaded. @throws GrpError CONFIG_INVALID */
async function settingsFor(role: string, { ownRoles, sections }: Given): Promise<Options> {
  const section = Object.hasOwn(sections, role) ? sections[role] : undefined;
  if (section === undefined) return {};
  const { definitions, optionsOfSection } = await import('@grp/node/internal');
  const all = [...ownRoles.map(({ factory }) => factory.definition), ...definitions];
  return optionsOfSection(all.find(({ name }) => name === role) ?? { name: role }, section);
}

/** The options of `createNode` for the host and for grp's roles. @throws GrpError CONFIG_INVALID */
export async function builtInOptions(given: Given, values: Options): Promise<Partial<NodeTemplate>> {
  const isOwn = (role: string): boolean => given.ownRoles.some(({ factory }) => factory.definition.name === role);
  const byRole: Record<string, Options> = {};
  for (const role of Object.keys(given.sections)) if (!isOwn(role)) byRole[role] = await settingsFor(role, given);
  for (const role of roleFlags) {
    const options = optionsOfFlags(role, values);
    if (Object.keys(options).length > 0) byRole[role.name] = { ...byRole[role.name], ...options };
  }
  const { host, ...roleOptions } = byRole;
  return { ...host, roleOptions };
}

/** Describes other people's roles for the process of a node. @throws GrpError CLI_FLAG_VALUE, CONFIG_INVALID */
export function ownRoleSpecs(given: Given, values: Options): Promise<readonly OwnRoleSpec[]> {
  return Promise.all(
    given.ownRoles.map(async (role) => {
      const { definition } = role.factory;
      const { name, replicated = false, port } = definition;
      checkOwnFlags(role, values);
      const options = { ...(await settingsFor(name, given)), ...optionsOfFlags(definition, values) };
      return { name, url: role.url, options, isReplicated: replicated !== false, portOffset: port?.offset };
    }),
  );
}
