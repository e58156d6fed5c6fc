// The `@example` blocks of comments are what an editor shows, and what people copy. Each is compiled as a module that
// imports the exported names that it uses.
import { globSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { TypeScript as ts } from 'typedoc';
import { isLong } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { readNames } from '../workspace/entries.ts';
import { entryFiles, publicPackages } from '../workspace/packages.ts';

const root = resolve(import.meta.dirname, '../..');

/** Name → the type of a variable that an example takes from the program around it. */
const given: Readonly<Record<string, string>> = {
  address: `import('@grp/core').Address`,
  backup: '() => Promise<void>',
  ca: 'string',
  cert: 'string',
  clock: `import('@grp/core').Clock`,
  cron: `{ schedule(cron: string, task: () => unknown, options: object): void }`,
  crypto: `import('@grp/tracker').TrackerCrypto`,
  detector: `import('@grp/gms').FailureDetector`,
  histogram: `import('./histogram.ts').LatencyHistogram`,
  id: `import('@grp/core').NodeId`,
  io: `import('socket.io').Server`,
  jobs: `import('@grp/jobs').Jobs`,
  key: 'string',
  kv: `import('@grp/kv').Kv`,
  limit: 'number',
  links: `import('@grp/link').Links`,
  makeReport: '(signal: AbortSignal) => Promise<void>',
  members: `{ id: import('@grp/core').NodeId; address: import('@grp/core').Address }[]`,
  network: `import('@grp/transport-udp').Network`,
  password: 'string',
  ports: `import('@grp/gms').GroupPorts & import('@grp/raft').RaftClientPorts`,
  random: `import('@grp/core').Random`,
  show: '(...values: unknown[]) => void',
  signer: `import('@grp/tracker').Signer`,
  startMyNode: `(host: import('@grp/sim').Host) => { isHealthy: boolean }`,
  streams: `import('@grp/core').Streams`,
  tracker: `import('@grp/core').Address`,
  transport: `import('@grp/core').Transport`,
  world: `import('@grp/sim').World<{ isHealthy: boolean }>`,
};

interface Example {
  /** Such as `packages/swim/src/nodejs/open.ts:20`. */
  readonly place: string;
  readonly file: string;
  /** What follows the tag in its own line. */
  readonly besideTag: string;
  readonly code: string;
}

const examples = globSync('packages/*/src/**/*.ts', { cwd: root }).flatMap((file): Example[] => {
  const text = readFileSync(join(root, file), 'utf8');
  return [...text.matchAll(/\* @example\b(.*)\n((?: +\*(?: [^@\n].*)?\n)*)/g)].map((found) => ({
    place: `${file}:${text.slice(0, found.index).split('\n').length}`,
    file,
    besideTag: found[1] ?? '',
    code: (found[2] ?? '').replaceAll(/^ +\* ?/gm, ''),
  }));
});

/** The source of each entry, including the internal ones. */
const sources = new Map(
  publicPackages(root).flatMap(({ folder, manifest }) =>
    Array.from(
      entryFiles(manifest),
      ([path, files]) => [manifest.name + path.slice(1), join(folder, files['@grp/source'])] as const,
    ),
  ),
);

/** An example as a module. A name comes from its own package if that has it. */
function moduleOf({ file, code }: Example, exported: readonly { entry: string; name: string | undefined }[]): string {
  const own = `@grp/${file.split('/')[1]}`;
  // In a list of roles, `kv` is the function of its package, and not a store.
  const isRole = (name: string): boolean => new RegExp(`roles: \\[[^\\]]*\\b${name}\\(`).test(code);
  const declare = (name: string): string => {
    if (Object.hasOwn(given, name) && !isRole(name)) return `declare let ${name}: ${given[name]};`;
    const entries = exported.filter((one) => one.name === name).map(({ entry }) => entry);
    const entry = entries.find((one) => `${one}/`.startsWith(`${own}/`)) ?? entries[0];
    return entry === undefined ? '' : `import { ${name} } from '${entry}';`;
  };
  return `${[...new Set(code.match(/\w+/g))].map(declare).join('')}\nexport async function example() {\n${code}}\n`;
}

function compilerOptions(): ts.CompilerOptions {
  const settings = ts.readConfigFile(join(root, 'tsconfig.base.json'), (file) => readFileSync(file, 'utf8'));
  return {
    ...ts.convertCompilerOptionsFromJson((settings.config as { compilerOptions: object }).compilerOptions, root)
      .options,
    paths: Object.fromEntries(Array.from(sources, ([entry, source]) => [entry, [source]])),
    typeRoots: [join(root, 'node_modules/@types')],
    noUnusedLocals: false,
    verbatimModuleSyntax: false,
  };
}

test('an example begins below its tag, so that it is not wrapped like prose', () => {
  expect(examples.length).toBeGreaterThan(25);
  expect(examples.filter(({ besideTag }) => besideTag !== '').map(({ place }) => place)).toEqual([]);
});

test.runIf(isLong)(
  'every example compiles',
  () => {
    const exported = [...sources].flatMap(([entry, source]) =>
      readNames(source).map((one) => ({ entry, name: one.split(' ')[1] })),
    );
    const modules = new Map(examples.map((one, index) => [join(root, `${one.file}.example-${index}.ts`), one]));
    const options = compilerOptions();
    const host = ts.createCompilerHost(options);
    host.readFile = (file) => {
      const example = modules.get(file);
      return example === undefined ? ts.sys.readFile(file) : moduleOf(example, exported);
    };
    const program = ts.createProgram([...modules.keys()], options, host);
    const problems = [...modules].flatMap(([file, { place }]) => {
      const source = program.getSourceFile(file) as ts.SourceFile;
      return [...program.getSyntacticDiagnostics(source), ...program.getSemanticDiagnostics(source)].map(
        ({ messageText }) => `${place}: ${ts.flattenDiagnosticMessageText(messageText, ' ')}`,
      );
    });
    expect(problems, 'If an example uses a variable of the program around it, add that to `given`').toEqual([]);
  },
  240_000,
);

test.runIf(isLong)(
  'the content of a file is the body of a Response, also with the types of the DOM',
  () => {
    const file = join(root, 'packages/dfs/src/response.example.ts');
    const code = `declare const files: import('@grp/dfs/node').DfsClient;
      export const response = new Response(await files.read('a'));
      // @ts-expect-error -- the DOM refuses shared memory, so this line shows that its types are in use
      new Response(await files.read('a', { into: new Uint8Array(new SharedArrayBuffer(1)) }));`;
    const base = compilerOptions();
    const options = { ...base, lib: [...(base.lib ?? []), 'lib.dom.d.ts'] };
    const host = ts.createCompilerHost(options);
    host.readFile = (name) => (name === file ? code : ts.sys.readFile(name));
    const program = ts.createProgram([file], options, host);

    const problems = program.getSemanticDiagnostics(program.getSourceFile(file));
    expect(problems.map(({ messageText }) => ts.flattenDiagnosticMessageText(messageText, ' '))).toEqual([]);
  },
  240_000,
);
