// The ways in which the options of a host and of a role reach `createHost`.
import { createRequire } from 'node:module';
import { readConfigFile, parseSettings, type ConfigTable } from '../../../packages/cli/src/frame/config-file.ts';
import { completeArgv } from '../../../packages/cli/src/frame/values.ts';
import { builtInRoleFlags, sectionFlags } from '../../../packages/cli/src/roles/flags.ts';
import { builtInOptions } from '../../../packages/cli/src/roles/options.ts';
import { openDfs } from '../../../packages/dfs-server/src/index.ts';
import { createHost, type Role } from '../../../packages/host/src/index.ts';
import { httpApi } from '../../../packages/http-server/src/index.ts';
import { openKv } from '../../../packages/kv-server/src/index.ts';
import * as node from '../../../packages/node/src/index.ts';
import { bind, type Scene } from '../sweep/subject.ts';
import type { Options } from './effect.ts';
import { fileWith } from './services.ts';

export type Factory = ((options: never) => Role) & Pick<Role, 'definition'>;

/** What a program or an operator wants. */
export interface Wish {
  readonly role: Factory;
  readonly ofRole: Options;
  readonly ofHost: Options;
  /** Roles of the test. */
  readonly extra: readonly Role[];
}

/** Opens a node. Undefined: this way cannot express the wish. */
type Way = (wish: Wish, scene: Scene) => Promise<unknown> | undefined;

const place = (scene: Scene): Options => ({ bind, dataDir: scene.folder() });
const isRole = ({ role }: Wish, ...names: readonly string[]): boolean => names.includes(role.definition.name);
const isOfNode = (wish: Wish): boolean => isRole(wish, 'swim', 'gms', 'tracker', 'chat', 'dfs', 'kv', 'web');

function nodeWith({ role, extra }: Wish, scene: Scene, options: Options): Promise<unknown> {
  const { name } = role.definition;
  const roles = name === 'web' ? ['swim'] : [name];
  return node.createNode({ ...place(scene), roles, extraRoles: extra, ...options } as never);
}

/** An opener with one role takes the options of both side by side, and their `config` as one table. */
function flat({ ofHost, ofRole }: Wish, scene: Scene): Options {
  const config = { ...(ofHost['config'] as {}), ...(ofRole['config'] as {}) };
  return { ...place(scene), ...ofHost, ...ofRole, config };
}

const { Parser } = createRequire(new URL('../../../packages/cli/package.json', import.meta.url))('@oclif/core') as {
  readonly Parser: { parse(argv: readonly string[], input: object): Promise<{ readonly flags: Options }> };
};

/** As `grp node start --config FILE` reads it. */
async function optionsOfFile(file: string): Promise<Options> {
  const flags = builtInRoleFlags();
  const table = (await readConfigFile(['--config', file], {})) as ConfigTable;
  const { flags: inFile, sections } = parseSettings(table, Object.keys(flags), sectionFlags([]));
  const { flags: values } = await Parser.parse(completeArgv([], flags, {}, inFile), { flags });
  return builtInOptions({ ownRoles: [], sections }, values);
}

const sectionOf = ({ config, ...rest }: Options): Options => ({ ...(config as {}), ...rest });

export const ways: Readonly<Record<string, Way>> = {
  createHost: ({ role, ofRole, ofHost, extra }, scene) =>
    createHost({ ...place(scene), ...ofHost, roles: [role(ofRole as never), httpApi(), ...extra] }),
  createNode: (wish, scene) =>
    isOfNode(wish)
      ? nodeWith(wish, scene, { ...wish.ofHost, roleOptions: { [wish.role.definition.name]: wish.ofRole } })
      : undefined,
  'the short names of createNode'(wish, scene) {
    const { name, aliases = {} } = wish.role.definition;
    const short = Object.entries(aliases).filter(([, main]) => main in wish.ofRole);
    if (short.length === 0 || !isOfNode(wish)) return undefined;
    const rest = Object.entries(wish.ofRole).filter(([option]) => !short.some(([, main]) => main === option));
    const given = Object.fromEntries(short.map(([alias, main]) => [alias, wish.ofRole[main]]));
    return nodeWith(wish, scene, { ...wish.ofHost, ...given, roleOptions: { [name]: Object.fromEntries(rest) } });
  },
  openKv: (wish, scene) =>
    isRole(wish, 'kv') ? openKv({ ...flat(wish, scene), roles: wish.extra } as never) : undefined,
  openDfs: (wish, scene) =>
    isRole(wish, 'dfs') ? openDfs({ ...flat(wish, scene), roles: wish.extra } as never) : undefined,
  'openKv of node'(wish, scene) {
    const { config, ...ofRole } = wish.ofRole;
    const options = { ...place(scene), ...wish.ofHost, ...ofRole, roleOptions: { kv: { config } } };
    return isRole(wish, 'kv') ? node.openKv({ ...options, extraRoles: wish.extra } as never) : undefined;
  },
  openNode({ role, ofRole, ofHost, extra }, scene) {
    const { name } = role.definition;
    const options = { ...place(scene), ...ofHost, roles: ['kv', name], roleOptions: { [name]: ofRole } };
    return ['kv', 'dfs'].includes(name) ? node.openNode({ ...options, extraRoles: extra } as never) : undefined;
  },
  'the config file'(wish, scene) {
    const { name, flags = {}, settings = {} } = wish.role.definition;
    const { page, ...ofRole } = wish.ofRole; // the command knows where its page is
    const isInFile = Object.keys(ofRole).every((option) => option in flags || option in settings);
    const hasTables = Object.keys(wish.ofHost).every((option) =>
      /^(?:config|network|raft|raftLog|faults)$/.test(option),
    );
    if (!isInFile || !hasTables || !isOfNode(wish)) return undefined;
    const file = fileWith(scene, JSON.stringify({ host: sectionOf(wish.ofHost), [name]: sectionOf(ofRole) }));
    return optionsOfFile(file).then((options) => nodeWith(wish, scene, { ...options, console: page }));
  },
};
