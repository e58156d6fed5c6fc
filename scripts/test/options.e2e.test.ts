// No option is ignored. The tables in options/ have the effect of each option, and settings are followed to their machines.
/* oxlint-disable vitest/expect-expect -- the effects have the assertions */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { describe, expect, onTestFinished, test } from 'vitest';
import { asPassed } from '../../packages/core/src/internal.ts';
import { dfs } from '../../packages/dfs-server/src/index.ts';
import { defineRole, type Host } from '../../packages/host/src/index.ts';
import {
  checksOf,
  commonChecks,
  hostSettings,
  type DeclaredOptions,
  type InternalRoleContext,
} from '../../packages/host/src/internal.ts';
import { httpApi } from '../../packages/http-server/src/index.ts';
import { kv } from '../../packages/kv-server/src/index.ts';
import { definitions } from '../../packages/node/src/internal.ts';
import { applicationEffects } from './options/applications.ts';
import { soon, type Effect, type Options } from './options/effect.ts';
import { hostEffects, hostWithInsider, roleEffects } from './options/hosts.ts';
import { memberEffects } from './options/members.ts';
import { openerEffects } from './options/openers.ts';
import { serviceEffects } from './options/services.ts';
import { arrivalsAt, ignored, unusualValues, type Table } from './options/settings.ts';
import { ways, type Factory, type Wish } from './options/ways.ts';
import { open, optionNames, outcomeOf, replaced, run, watchProcess } from './sweep/calls.ts';
import { Scene, type Subject } from './sweep/subject.ts';

function newScene(): Scene {
  const scene = new Scene();
  onTestFinished(() => scene.end());
  return scene;
}

/** @param prepare gets what the effect passes, and returns the options for the opener */
async function see(
  subject: Subject,
  [name, effect]: readonly [string, Effect<never>],
  prepare: (options: Options) => Options | Promise<Options> = (options) => options,
): Promise<void> {
  let wasPassed = false;
  const opened = async (options: Options, starts: boolean): Promise<never> => {
    wasPassed ||= name in options;
    const { handle, peer } = await run(subject, await prepare(options), starts);
    if (starts) await subject.works?.(handle, peer);
    return handle as never;
  };
  await effect({
    scene: newScene(),
    name,
    open: (given) => opened(given, false),
    work: (given) => opened(given, true),
  });
  expect(wasPassed).toBe(true);
}

/** The options that the opener names when it meets an unknown one. */
async function loadOptions(subject: Subject): Promise<readonly string[]> {
  watchProcess();
  const scene = newScene();
  const args = await subject.args(scene);
  const { names } = await optionNames((change) =>
    outcomeOf(async () => scene.own(await open(subject, replaced(args, ['0'], change(args[0] as object))))),
  );
  return names;
}

const without = (names: readonly string[], known: readonly string[]): readonly string[] =>
  names.filter((name) => !known.includes(name));
const titleOf = (subject: Subject): string => subject.name ?? subject.entry.name;

describe.for(
  [...memberEffects, ...serviceEffects, ...applicationEffects].map((row) => [titleOf(row[0]), ...row] as const),
)('%s', ([, subject, effects]) => {
  test('has an effect in the table for each option', async () =>
    expect((await loadOptions(subject)).toSorted()).toEqual(Object.keys(effects).toSorted()));

  test.for(Object.entries(effects))('%s takes effect', (row) => see(subject, row));
});

/** The ways that do not bring the option to the host as it was given. No node is opened. */
async function waysThatLose(wish: Omit<Wish, 'extra'>, name: string, isOfHost: boolean): Promise<readonly string[]> {
  const lost: string[] = [];
  for (const [way, begin] of Object.entries(ways)) {
    if (way === 'createHost') continue; // the effect itself shows this
    let arrived: unknown;
    const witness = defineRole({
      name: 'witness',
      summary: 'Sees the options, and ends the opening',
      check({ given, roles }) {
        const own = roles.find(({ definition }) => definition === wish.role.definition)?.options;
        arrived = (isOfHost ? { ...given } : (own as Options))[name as never];
        throw new Error('enough');
      },
      open: () => ({}),
    });
    const opening = begin({ ...wish, extra: [witness()] }, newScene());
    if (opening === undefined) continue;
    const error: unknown = await opening.catch((cause: unknown) => cause);
    const given = (isOfHost ? wish.ofHost : wish.ofRole)[name];
    if (!isDeepStrictEqual(name === 'onError' ? asPassed(arrived) : arrived, given)) {
      lost.push(`${way}: ${String(error)}`);
    }
  }
  return lost;
}

const tableNames = ({ settings = {} }: DeclaredOptions): readonly string[] => Object.keys(settings);

describe('createHost', () => {
  test('has an effect in the table for each option', async () =>
    expect(without(await loadOptions(hostWithInsider), tableNames(hostSettings)).toSorted()).toEqual(
      Object.keys(hostEffects).toSorted(),
    ));

  test.for(Object.entries(hostEffects))('%s takes effect, and each opener of a node passes it on', (row) =>
    see(hostWithInsider, row, async (options) => {
      const [[name], { roles: _, ...ofHost }] = [row, options];
      // An opener stops at an aborted signal before it has a host.
      const roles = name in ofHost && name !== 'signal' ? [kv, dfs] : [];
      for (const role of roles) expect(await waysThatLose({ role, ofRole: {}, ofHost }, name, true)).toEqual([]);
      return options;
    }),
  );
});

describe.for(roleEffects.map((row) => [row[0].definition.name, ...row] as const))(
  'the role %s',
  ([, role, effects]) => {
    const { definition } = role;

    test('has an effect in the table for each option', () => {
      const names = without(Object.keys(checksOf({ ...definition, aliases: {} })), tableNames(definition));
      expect(names.toSorted()).toEqual(Object.keys(effects).toSorted());
    });

    test.for(Object.entries(effects))('%s takes effect, and arrives in each way', (row) =>
      see(hostWithInsider, row, async ({ host, ...ofRole }) => {
        expect(await waysThatLose({ role, ofRole, ofHost: {} }, row[0], false)).toEqual([]);
        return { ...(host as {}), roles: [role(ofRole), httpApi()] };
      }),
    );
  },
);

test('the table has all roles of a node', () => {
  const known = ['host', ...roleEffects.map(([role]) => role.definition.name)];
  expect(definitions.filter(({ name }) => !known.includes(name))).toEqual([]);
});

describe.for(openerEffects.map((row) => [titleOf(row[0]), ...row] as const))('%s', ([, subject, effects, roles]) => {
  test('has an effect in the table for each option that is not one of the host or of a role', async () => {
    const passedOn = [...Object.keys(commonChecks), ...roles];
    expect(without(await loadOptions(subject), passedOn).toSorted()).toEqual(Object.keys(effects).toSorted());
  });

  test.for(Object.entries(effects))('%s takes effect', (row) => see(subject, row));
});

async function loadTables({ settings = {} }: DeclaredOptions): Promise<readonly (readonly [string, Table])[]> {
  const load = async ([option, source]: [string, unknown]) =>
    [option, (typeof source === 'function' ? await source() : source) as Table] as const;
  return Promise.all(Object.entries(settings).map(load));
}

/** One client of the role dfs only reads the node's own copy, and has a time limit of its own. */
const ofLocalClient = 'client: getTimeoutMs in packages/dfs/src/nodejs/client/dfs-client.ts';

/** A role whose context shows whether the node is ready. */
function watcher(see: (context: InternalRoleContext) => void) {
  return defineRole({
    name: 'watcher',
    summary: 'Sees the host',
    open: (context: InternalRoleContext) => (see(context), {}),
  })();
}

const withSettings: readonly Factory[] = roleEffects.map(([role]) => role).filter((role) => role.definition.settings);

describe.for(withSettings.map((role) => [role.definition.name, role] as const))('each setting of %s', ([, role]) => {
  test.for(Object.entries(ways))('and of its host reaches its machine through %s', async ([, begin], { skip }) => {
    const follow = async (definition: DeclaredOptions) =>
      (await loadTables(definition)).map(([option, table]) => ({ option, values: unusualValues(table), table }));
    const [own, ofHost] = [await follow(role.definition), await follow(hostSettings)];
    const needed = role.definition.replicated ? ofHost : ofHost.filter(({ option }) => !option.startsWith('raft'));
    const followed = [...own, ...needed].map((one) => ({ ...one, arrivals: arrivalsAt(one.table) }));
    const optionsFor = (tables: typeof own): Options =>
      Object.fromEntries(tables.map(({ option, values }) => [option, values]));
    let context: InternalRoleContext | undefined;
    const scene = newScene();
    const s3 = role === dfs ? { s3: '127.0.0.1:0' } : {};
    const wish = { role, ofRole: { ...optionsFor(own), ...s3 }, ofHost: optionsFor(needed) };
    const handle = await (begin({ ...wish, extra: [watcher((seen) => (context = seen))] }, scene) ?? skip());
    scene.own({ close: () => (context?.host.stop({ leave: false }), context?.host.closed) });
    await (handle as Partial<Host>).start?.();
    await soon(() => context?.host.status().notReady).toEqual([]);
    const problems = followed.flatMap(({ option, values, arrivals }) =>
      // Limits come from the log, so only the newest state has them.
      ignored(option === 'limits' ? arrivals.slice(-1) : arrivals, values).map((problem) => `${option}: ${problem}`),
    );
    expect(problems).toEqual(role === dfs ? [ofLocalClient] : []);
  });
});

test('the code reads each setting that a table has', () => {
  const root = join(import.meta.dirname, '..', '..');
  const sources = globSync('packages/*/src/**/*.ts', { cwd: root }).map((file) => ({
    code: readFileSync(join(root, file), 'utf8').replaceAll(/\/\*[^]*?\*\/|^\s*\/\/.*/gm, ''),
    isTable: file.endsWith('/config.ts'),
  }));
  const declaration = /^\s+(\w+): (?:setting|fractional|flag)\(/gm;
  const read = new Set(
    sources.flatMap(({ code, isTable }) => (isTable ? [] : (code.replaceAll(declaration, '').match(/\w+/g) ?? []))),
  );
  const declared = sources.flatMap(({ code }) => Array.from(code.matchAll(declaration), ([, name = '']) => name));
  expect(declared.length).toBeGreaterThan(300);
  // The tracker puts the names of its rates together.
  const isRead = (name: string): boolean => read.has(name) || read.has(/s(?:Burst|PerSecond)$/.exec(name)?.[0] ?? '');
  expect(declared.filter((name) => !isRead(name))).toEqual([]);
});
