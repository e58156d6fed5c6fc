// Finds things in the sources of the packages by what they are, so that files and packages can be moved.
import { globSync, readFileSync } from 'node:fs';
import { registerHooks } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { TypeScript as ts } from 'typedoc';
import { publicPackages } from '../workspace/packages.ts';
import { withReasons } from '../build/setting-reasons.ts';

export const root = join(import.meta.dirname, '../..');

/** A source file of a published package. */
export interface Source {
  readonly packageName: string;
  readonly path: string;
  readonly text: string;
}

export const sources: readonly Source[] = publicPackages(root).flatMap(({ folder, manifest }) =>
  globSync(join(folder, 'src/**/*.ts'))
    .toSorted()
    .map((path) => ({ packageName: manifest.name, path, text: readFileSync(path, 'utf8') })),
);

/** The syntax tree of each source that contains a pattern. */
export function parsed(pattern: RegExp): readonly (Source & { readonly tree: ts.SourceFile })[] {
  return sources
    .filter(({ text }) => pattern.test(text))
    .map((source) => ({
      ...source,
      tree: ts.createSourceFile(source.path, source.text, ts.ScriptTarget.Latest, true),
    }));
}

/** All nodes of one kind in a tree, in the order of the text. */
export function find<Found extends ts.Node>(tree: ts.Node, is: (node: ts.Node) => node is Found): readonly Found[] {
  const found: Found[] = [];
  const visit = (node: ts.Node): void => {
    if (is(node)) found.push(node);
    ts.forEachChild(node, visit);
  };
  visit(tree);
  return found;
}

/** The variable or function of its own file that a name stands for. */
export function declarationOf(name: ts.Identifier): ts.Node | undefined {
  for (let scope: ts.Node | undefined = name.parent; scope !== undefined; scope = scope.parent) {
    if (ts.isFunctionLike(scope) && scope.parameters.some((one) => one.name.getText() === name.text)) return undefined;
    for (const statement of ts.isBlock(scope) || ts.isSourceFile(scope) ? scope.statements : []) {
      if (ts.isFunctionDeclaration(statement) && statement.name?.text === name.text) return statement;
      const variables = ts.isVariableStatement(statement) ? statement.declarationList.declarations : [];
      const variable = variables.find((one) => one.name.getText() === name.text);
      if (variable !== undefined) return variable.initializer;
    }
  }
  return undefined;
}

/** The string that an expression makes. A part that is only known at run time is `$name`. Empty: nothing is known. */
export function stringOf(node: ts.Node | undefined): string {
  if (node === undefined) return '';
  if (ts.isStringLiteralLike(node) || ts.isNumericLiteral(node)) return node.text;
  if (ts.isIdentifier(node)) return stringOf(declarationOf(node));
  if (ts.isConditionalExpression(node)) return stringOf(node.whenFalse) || stringOf(node.whenTrue);
  if (!ts.isTemplateExpression(node)) return '';
  const parts = node.templateSpans.map(({ expression, literal }) => {
    const name = find(expression, ts.isIdentifier).find(({ parent }) => !isCalled(parent))?.text ?? 'value';
    return (stringOf(expression) || `$${name}`) + literal.text;
  });
  return node.head.text + parts.join('');
}

function isCalled(node: ts.Node): boolean {
  return ts.isPropertyAccessExpression(node) && ts.isCallExpression(node.parent) && node.parent.expression === node;
}

/** The expression of a field of an object. */
export function fieldOf(object: ts.ObjectLiteralExpression, name: string): ts.Expression | undefined {
  const field = object.properties.find((one) => one.name?.getText() === name);
  if (field === undefined) return undefined;
  if (ts.isShorthandPropertyAssignment(field)) return field.name;
  return ts.isPropertyAssignment(field) ? field.initializer : undefined;
}

/** The comment in front of a node, as one line. */
export function commentOf(node: ts.Node): string {
  const comments = node.getFullText().slice(0, node.getLeadingTriviaWidth());
  const last = [...comments.matchAll(/\/\*\*([\s\S]*?)\*\//g)].at(-1)?.[1] ?? '';
  return last.replaceAll(/\s+(?:\* )?/g, ' ').trim();
}

/** Loads a source, and gives its exports and these private variables. Its settings have their comments, as in a build. */
export async function loadVariables<Values>(source: Source, names: readonly string[]): Promise<Values> {
  const url = `${pathToFileURL(source.path).href}?variables=${names.join()}`;
  const text = `${withReasons(source.text)}\nexport const variables = { ${names.join()} };`;
  const hooks = registerHooks({
    load: (wanted, context, next) =>
      wanted === url ? { format: 'module-typescript', source: text, shortCircuit: true } : next(wanted, context),
  });
  try {
    const { variables, ...exported } = (await import(url)) as { readonly variables: object };
    return { ...exported, ...variables } as Values;
  } finally {
    hooks.deregister();
  }
}

/** The value of a constant that one source declares at its top level, also a private one. */
export async function constant<Value>(name: string, packageName?: string): Promise<Value> {
  const declaration = new RegExp(`^(?:export )?const ${name}\\b`, 'm');
  const declaring = sources.filter(
    (one) => (packageName ?? one.packageName) === one.packageName && declaration.test(one.text),
  );
  const [source] = declaring;
  if (source === undefined || declaring.length > 1) {
    throw new Error(`The reference needs one constant ${name} in the packages, but there are ${declaring.length}.`);
  }
  return (await loadVariables<Readonly<Record<string, Value>>>(source, [name]))[name] as Value;
}

/** What users import as a package, or as one of its entries. */
export async function importPackage<Exports>(name: string, entry = '.'): Promise<Exports> {
  const found = publicPackages(root).find(({ manifest }) => manifest.name === name);
  const target = found?.manifest.exports?.[entry] as { readonly '@grp/source': string } | undefined;
  if (found === undefined || target === undefined) throw new Error(`There is no entry ${entry} of ${name}.`);
  return (await import(pathToFileURL(join(found.folder, target['@grp/source'])).href)) as Exports;
}
