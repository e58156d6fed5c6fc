// Generates docs/reference/routes.md, which lists the routes of a node's HTTP API. It combines three sources:
// - A running node reports the routes, with their summaries and parameters (see node.ts).
// - documents.ts finds the fields of the JSON documents that the routes return.
// - route-notes.ts has the hand-written texts.
import { documentFields } from './documents.ts';
import { code, plain, sentence, table } from './markdown.ts';
import type { ListedRoute, ObservedNode } from './node.ts';
import { groups, introduction, routeNotes } from './route-notes.ts';
import { root } from './sources.ts';

type Documents = ReturnType<typeof documentFields>;

/** Returns the page as a list of Markdown blocks. */
export function routesPage({ routes }: ObservedNode): readonly string[] {
  const documents = documentFields(root);
  const shown = routes.toSorted((a, b) => (`${a.path} ${a.method}` < `${b.path} ${b.method}` ? -1 : 1));
  // Group by the path segment after `/v1/`. `/v1/events` and the paths without such a segment are listed under "node".
  const byGroup = Map.groupBy(shown, ({ path }) => /^\/v1\/(?!events)([^/]+)/.exec(path)?.[1] ?? 'node');
  return [
    '# HTTP API',
    introduction,
    ...[...new Set([...Object.keys(groups), ...byGroup.keys()])].flatMap((group) => [
      `## ${groups[group]?.heading ?? `/v1/${group}`}`,
      groups[group]?.text ?? '',
      table(
        ['Request', 'What it does', 'Parameters', 'Response'],
        (byGroup.get(group) ?? []).map((route) => rowOf(route, documents)),
      ),
    ]),
  ];
}

function rowOf({ method, path, summary = '', takes = {} }: ListedRoute, documents: Documents): readonly string[] {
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
    // The `grp.kv.*` documents describe the output of the CLI's commands. The routes with the same names
    // return the messages of `kv.proto` instead.
    request.startsWith('POST /v1/kv/') ? '' : responseText(`grp.${document}/1`, documents),
  ];
}

/** Renders the name of a document's schema and its fields, or returns an empty string if it has none. */
function responseText(schema: string, documents: Documents): string {
  const fields = documents.get(schema) ?? [];
  // For these two roles, the fields of a route's response are mixed with those of the command's output. Show
  // only the name of the schema.
  if (fields.length > 0 && /^grp\.(?:chat|tracker)\./.test(schema)) return code(schema);
  return fields.length === 0 ? '' : `${code(schema)}: ${fields.map(plain).join(', ').replaceAll('\\[]', '[]')}`;
}
