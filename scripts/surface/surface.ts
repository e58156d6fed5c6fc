import { globSync, readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { TypeScript as ts } from 'typedoc';
import { entryFiles, readManifest } from '../workspace/packages.ts';

/** What we read of a command's class. */
interface Command {
  readonly flags?: Readonly<Record<string, Flag>>;
  readonly baseFlags?: Readonly<Record<string, Flag>>;
  readonly args?: Readonly<Record<string, { readonly required?: boolean }>>;
}

interface Flag {
  readonly type: string;
  readonly char?: string;
  readonly options?: readonly string[];
  readonly required?: boolean;
}

/**
 * What programs and scripts use of a checkout, one entry a line: exported names, commands with arguments and flags, exit codes,
 * HTTP routes, and JSON documents with their fields.
 */
export async function surfaceOf(root: string): Promise<readonly string[]> {
  const lines = [
    ...exportedNames(root),
    ...(await commandLines(root)),
    ...(await exitCodes(root)),
    ...(await tableRoutes(root)),
    ...textLines(root),
    ...documentFields(root),
  ];
  return [...new Set(lines)].toSorted();
}

/** Only grp's own packages may use these entries, so they can change. docs/compatibility.md has the same list. */
export const ownEntries: readonly string[] = [
  '/api',
  '/internal',
  '/portable',
  '@grp/host/raft',
  '@grp/host/recovery',
  '@grp/core/cluster-file',
  '@grp/core/judgement',
  '@grp/core/metrics',
];

/** Whether programs can rely on an entry, such as `@grp/raft/protocol`. */
export function isCovered(entry: string): boolean {
  return !ownEntries.some((end) => entry.endsWith(end));
}

/** Whether a line belongs in the record. A field whose type is not known promises nothing. */
export function isPromised(line: string): boolean {
  const [kind, entry = ''] = line.split(' ');
  return kind === 'export' ? isCovered(entry) : !line.endsWith(' anything');
}

/** The names of every entry that a package has in its `exports`: a name may move to a sub-path as long as the old entry keeps it. */
export function exportedNames(root: string): readonly string[] {
  return globSync(join(root, 'packages/*/package.json')).flatMap((file) => {
    const manifest = readManifest(dirname(file));
    return [...entryFiles(manifest)].flatMap(([path, { '@grp/source': source }]) =>
      readNames(join(dirname(file), source)).map((one) => `export ${join(manifest.name, path)} ${one}`),
    );
  });
}

/** What a module exports, as `value name` or `type name`; modules that it passes on whole are read too. */
export function readNames(file: string): readonly string[] {
  const text = readFileSync(file, 'utf8').replaceAll(/\/\*[\s\S]*?\*\/|\/\/.*$/gm, '');
  const passedOn = [...text.matchAll(/^export \* from '(\.[^']+)'/gm)].flatMap(([, path = '']) =>
    readNames(join(dirname(file), path)),
  );
  const own = [...text.matchAll(/^export (type )?\{([^}]*)\}/gm)].flatMap(([, isType, names = '']) =>
    names
      .split(',')
      .map((one) => one.trim())
      .filter((one) => one !== '')
      .map((one) => {
        const kind = isType !== undefined || one.startsWith('type ') ? 'type' : 'value';
        return `${kind} ${one.replace(/^type /, '').replace(/^.* as /, '')}`;
      }),
  );
  const declared = [
    ...text.matchAll(/^export (?:declare )?(?:async |abstract )?(const|function\*?|class|enum|type|interface) (\w+)/gm),
  ].map(([, kind = '', name = '']) => `${['type', 'interface'].includes(kind) ? 'type' : 'value'} ${name}`);
  return [...passedOn, ...own, ...declared];
}

async function commandLines(root: string): Promise<readonly string[]> {
  const { COMMANDS } = (await load(root, 'packages/cli/src/commands.ts')) as {
    readonly COMMANDS: Readonly<Record<string, Command>>;
  };
  return Object.entries(COMMANDS).flatMap(([id, { flags = {}, baseFlags = {}, args = {} }]) => {
    const command = `command grp ${id.replaceAll(':', ' ')}`;
    return [
      command,
      // An argument may become optional, but not the other way round.
      ...Object.entries(args).flatMap(([name, { required }], index) => {
        const line = `${command} argument ${index + 1} ${name}`;
        return required === true ? [line] : [line, `${line} (optional)`];
      }),
      ...Object.entries({ ...baseFlags, ...flags }).flatMap(([name, flag]) => flagLines(command, name, flag)),
    ];
  });
}

function flagLines(command: string, name: string, { type, char, options = [], required }: Flag): readonly string[] {
  const flag = `${command} --${name}`;
  return [
    `${flag} ${type === 'boolean' ? 'switch' : 'value'}${required === true ? ' (required)' : ''}`,
    ...(char === undefined ? [] : [`${flag} is also -${char}`]),
    ...options.map((option) => `${flag} takes ${option}`),
  ];
}

async function exitCodes(root: string): Promise<readonly string[]> {
  const { exitCodes: codes } = (await load(root, 'packages/core/src/index.ts')) as {
    readonly exitCodes: Readonly<Record<string, number>>;
  };
  return Object.entries(codes).map(([kind, code]) => `exit code ${code} ${kind}`);
}

/** Routes of the API's table. */
async function tableRoutes(root: string): Promise<readonly string[]> {
  const parts = (await load(root, 'packages/node/src/api/index.ts')) as Readonly<Record<string, object>>;
  const entries = Object.entries(parts).filter(([name]) => name.endsWith('Api'));
  const routes = entries.flatMap(
    ([, api]) => Object.values(api) as { readonly method: string; readonly path: string }[],
  );
  return routes.map(({ method, path }) => `route ${method} ${path}`);
}

/** Other routes, and schemas, are named in the sources where they are served. */
function textLines(root: string): readonly string[] {
  return globSync(join(root, 'packages/{{host,*-server,node,cli,lab,messenger}/src/**/*,cli/bench/swim}.ts')).flatMap(
    (file) => {
      // Without comments, whose examples have routes, too.
      const text = readFileSync(file, 'utf8').replaceAll(/^ *\* .*$/gm, '');
      const routes = [
        ...text.matchAll(/\b(?:app|router)\s*\.(get|post|put|delete|head|patch)(?:<[^(]*>)?\(\s*['`](\/[^'`]*)/g),
      ].map(
        ([, method = '', path = '']) =>
          `route ${method.toUpperCase()} ${path.replace(/\$\{.*?\}/g, `{${topicOf(file)}}`)}`,
      );
      const schemas = [...text.matchAll(/['`](grp\.[a-z-]+\.[a-z.-]+\/\d+)['`]/g)].map(
        ([, name]) => `document ${name}`,
      );
      const served = [...text.matchAll(/\basDocument\(\s*'([a-z-]+\.[a-z.-]+)'/g)].map(
        ([, name]) => `document grp.${name}/1`,
      );
      return [...routes, ...schemas, ...served];
    },
  );
}

/** `kv` for the files of the package `kv-server`, and for those of a folder `kv`. */
function topicOf(file: string): string {
  return /([a-z]+)-server\/src\/[^/]+$/.exec(file)?.[1] ?? basename(dirname(file));
}

function load(root: string, file: string): Promise<unknown> {
  return import(pathToFileURL(join(root, file)).href);
}

// TypeScript 7 has no API for programs yet. typedoc contains version 6, which has one.

/** The functions that put a schema in front of a JSON document. */
const makers: ReadonlySet<string> = new Set(['document', 'asDocument']);
/** Recursive types end here. */
const depthMax = 8;

/**
 * The fields of all JSON documents that a checkout prints or serves, such as `document grp.demo.report/1 promises[].kept boolean`.
 * They are read from the types of the sources. `*` stands for any name, and `anything` for a value whose type is not known.
 */
function documentFields(root: string): readonly string[] {
  const settings = ts.parseConfigFileTextToJson('', readFileSync(join(root, 'tsconfig.base.json'), 'utf8')).config as {
    readonly compilerOptions: object;
  };
  const own = { customConditions: ['@grp/source'], typeRoots: [join(root, 'node_modules', '@types')] };
  const { options } = ts.convertCompilerOptionsFromJson({ ...settings.compilerOptions, ...own }, root);
  const files = globSync(join(root, 'packages/{{host,*-server,node}/src/**/*,cli/src/**/*,cli/bench/swim}.ts'));
  const program = ts.createProgram(files, options);
  const checker = program.getTypeChecker();
  const lines = new Set<string>();

  const visit = (node: ts.Node): void => {
    const [schemas, body] = documentAt(node, checker);
    for (const schema of body === undefined ? [] : schemas) {
      if (!/^(grp\.)?[a-z-]+\.[a-z.-]+(\/\d+)?$/.test(schema)) continue;
      const whole = schema.startsWith('grp.') ? schema : `grp.${schema}/1`;
      for (const field of fieldsOf(typesFor(body as ts.Expression, whole, checker), checker)) {
        lines.add(`document ${whole} ${field}`);
      }
    }
    ts.forEachChild(node, visit);
  };
  for (const file of files) visit(program.getSourceFile(file) as ts.SourceFile);
  return [...lines].toSorted();
}

/** The schemas and the body of a document that is made here: `document(schema, body)`, or an object with the field `schema`. */
function documentAt(
  node: ts.Node,
  checker: ts.TypeChecker,
): readonly [readonly string[], (ts.Expression | undefined)?] {
  if (ts.isCallExpression(node)) {
    const [schema, body] = makers.has(node.expression.getText()) ? node.arguments : [];
    return schema === undefined ? [[]] : [textsOf(schema, checker), body];
  }
  // To ask for the types of all objects takes most of the time.
  if (
    !ts.isObjectLiteralExpression(node) ||
    !node.properties.some(({ name }) => !name || name.getText() === 'schema')
  ) {
    return [[]];
  }
  const schema = checker.getTypeAtLocation(node).getProperty('schema');
  const written = schema?.valueDeclaration;
  if (schema === undefined || written === undefined) return [[]];
  const isTemplate = ts.isPropertyAssignment(written) && ts.isTemplateExpression(written.initializer);
  return [isTemplate ? textsOf(written.initializer, checker) : literalsOf(checker.getTypeOfSymbol(schema)), node];
}

/** All texts that an expression can have, as far as its type tells them. */
function textsOf(node: ts.Expression, checker: ts.TypeChecker): readonly string[] {
  if (!ts.isTemplateExpression(node)) return literalsOf(checker.getTypeAtLocation(node));
  return node.templateSpans.reduce<readonly string[]>(
    (texts, { expression, literal }) =>
      texts.flatMap((text) => textsOf(expression, checker).map((part) => text + part + literal.text)),
    [node.head.text],
  );
}

function literalsOf(type: ts.Type): readonly string[] {
  return alternatives(type).flatMap((one) => (one.isStringLiteral() ? [one.value] : []));
}

function alternatives(type: ts.Type): readonly ts.Type[] {
  return type.isUnion() ? type.types : [type];
}

/** If the schema is made of the field `type`, only those alternatives of the body have it. */
function typesFor(body: ts.Expression, schema: string, checker: ts.TypeChecker): readonly ts.Type[] {
  const all = alternatives(checker.getTypeAtLocation(body));
  const named = all.filter((one) => {
    const type = one.getProperty('type');
    return type !== undefined && literalsOf(checker.getTypeOfSymbol(type)).some((text) => schema.includes(`.${text}/`));
  });
  return named.length > 0 ? named : all;
}

/** Fields with the kind of their values, such as `nodes[].ports.* number`. A field that may be null has its other kinds. */
function fieldsOf(types: readonly ts.Type[], checker: ts.TypeChecker): readonly string[] {
  const fields: string[] = [];
  const visit = (type: ts.Type, path: string, above: readonly ts.Type[]): void => {
    const kind = kindOf(type);
    if (kind === 'nothing' || type.getCallSignatures().length > 0) return;
    if (kind !== 'object' || above.includes(type) || above.length > depthMax) {
      if (path !== '') fields.push(`${path} ${kind === 'object' ? 'anything' : kind}`);
      return;
    }
    const visitAll = (inner: ts.Type, name: string): void => {
      for (const one of alternatives(inner)) visit(one, path === '' ? name : `${path}${name}`, [...above, type]);
    };
    if (checker.isArrayType(type) || checker.isTupleType(type)) {
      for (const element of checker.getTypeArguments(type as ts.TypeReference)) visitAll(element, '[]');
      return;
    }
    const dot = path === '' ? '' : '.';
    const values = checker.getIndexTypeOfType(type, ts.IndexKind.String);
    if (values !== undefined) visitAll(values, `${dot}*`);
    for (const property of checker.getPropertiesOfType(type)) {
      if (path !== '' || property.name !== 'schema') {
        visitAll(checker.getTypeOfSymbol(property), `${dot}${property.name}`);
      }
    }
  };
  for (const type of types) visit(type, '', []);
  return fields;
}

function kindOf(type: ts.Type): 'string' | 'number' | 'boolean' | 'nothing' | 'anything' | 'object' {
  // A branded string is a string and an object.
  const flags = type.isIntersection() ? type.types.reduce((all, one) => all | one.flags, 0) : type.flags;
  if (flags & ts.TypeFlags.StringLike) return 'string';
  if (flags & ts.TypeFlags.NumberLike) return 'number';
  if (flags & ts.TypeFlags.BooleanLike) return 'boolean';
  if (flags & (ts.TypeFlags.Any | ts.TypeFlags.Unknown)) return 'anything';
  return flags & (ts.TypeFlags.Object | ts.TypeFlags.NonPrimitive) ? 'object' : 'nothing';
}
