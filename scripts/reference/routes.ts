import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { TypeScript as ts } from 'typedoc';
import { code, plain, sentence, table } from './markdown.ts';
import type { ListedRoute, ObservedNode } from './node.ts';
import { groups, introduction, routeNotes } from './route-notes.ts';
import { fieldOf, find, parsed, root, stringOf } from './sources.ts';

export function routesPage({ routes }: ObservedNode): readonly string[] {
  const aliases = aliasPaths();
  const record = readFileSync(join(root, 'scripts/surface/record.txt'), 'utf8');
  const shown = routes
    .filter(({ path }) => !aliases.has(path))
    .toSorted((a, b) => (`${a.path} ${a.method}` < `${b.path} ${b.method}` ? -1 : 1));
  const byGroup = Map.groupBy(shown, ({ path }) => /^\/v1\/(?!events)([^/]+)/.exec(path)?.[1] ?? 'node');
  return [
    '# HTTP API',
    introduction,
    ...[...new Set([...Object.keys(groups), ...byGroup.keys()])].flatMap((group) => [
      `## ${groups[group]?.heading ?? `/v1/${group}`}`,
      groups[group]?.text ?? '',
      table(
        ['Request', 'What it does', 'Parameters', 'Response'],
        (byGroup.get(group) ?? []).map((route) => rowOf(route, record)),
      ),
    ]),
  ];
}

/** The paths that only programs of earlier versions use. */
function aliasPaths(): ReadonlySet<string> {
  const lists = parsed(/aliases: \['\/v1/)
    .flatMap(({ tree }) => find(tree, ts.isObjectLiteralExpression))
    .flatMap((object) => fieldOf(object, 'aliases') ?? []);
  return new Set(lists.flatMap((list) => find(list, ts.isStringLiteral).map(stringOf)));
}

function rowOf({ method, path, summary = '', takes = {} }: ListedRoute, record: string): readonly string[] {
  const request = `${method} ${path.replace(/\*$|:name/, 'NAME')}`;
  const note = routeNotes[request] ?? {};
  const parameters = Object.entries(takes.properties ?? {}).map(([name, { enum: words }]) => {
    const shown = code(takes.required?.includes(name) === true ? name : `${name}?`);
    return words === undefined ? shown : `${shown} (${words.join(', ')})`;
  });
  const document = note.document ?? path.replace('/v1/', '').replaceAll('/', '.');
  return [
    code(request),
    plain(sentence(summary)),
    [...parameters, ...(note.parameters ?? []).map(code)].join(', '),
    // The documents of these names are those of the commands. The routes send the messages of `kv.proto`.
    request.startsWith('POST /v1/kv/') ? '' : responseText(`grp.${document}/1`, record),
  ];
}

/** The schema of a document and its outer fields, from the record of the public interface. */
function responseText(schema: string, record: string): string {
  const prefix = `document ${schema} `;
  const lines = record.split('\n').filter((line) => line.startsWith(prefix));
  const fields = new Set(lines.map((line) => /^[^ .]+/.exec(line.slice(prefix.length))?.[0] ?? ''));
  // The record does not tell the documents of these roles apart from those of their commands.
  if (fields.size > 0 && /^grp\.(?:chat|tracker)\./.test(schema)) return code(schema);
  return fields.size === 0 ? '' : `${code(schema)}: ${[...fields].map(plain).join(', ').replaceAll('\\[]', '[]')}`;
}
