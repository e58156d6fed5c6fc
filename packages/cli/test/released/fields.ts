/** Documents of the HTTP API, which the command line also prints under `--json`. */
const paths: readonly string[] = [
  '/v1',
  '/v1/dfs/store',
  '/v1/gms/view',
  '/v1/gms/workers',
  '/v1/kv/status',
  '/v1/node/faults',
  '/v1/node/status',
  '/v1/raft/status',
  '/v1/swim/bandwidth',
  '/v1/swim/health',
  '/v1/swim/keys',
  '/v1/swim/members',
  '/v1/swim/rtt',
  '/v1/swim/tags',
  '/v1/tracker/groups',
  '/v1/tracker/metrics',
];

/** Path of a document → path of a field, such as `members[].name` → its type. */
export type Fields = Readonly<Record<string, Readonly<Record<string, string>>>>;

/** The fields of all documents of a node, for programs that read them. */
export async function readFields(http: string): Promise<Fields> {
  const read: Record<string, Record<string, string>> = {};
  for (const path of paths) {
    const response = await fetch(`${http}${path}`); // without a key, that of the keys is an error: a document, too
    const fields: Record<string, string> = {};
    collect(await response.json(), '', fields);
    read[path] = fields;
  }
  return read;
}

function collect(value: unknown, path: string, fields: Record<string, string>): void {
  if (Array.isArray(value)) for (const one of value) collect(one, `${path}[]`, fields);
  else if (typeof value === 'object' && value !== null) {
    for (const [name, one] of Object.entries(value)) {
      // Has a count for each reason that has occurred.
      if (name !== 'dropped') collect(one, path === '' ? name : `${path}.${name}`, fields);
    }
  } else if (value !== null || !(path in fields)) fields[path] = value === null ? 'null' : typeof value;
}

/** The fields of a release that are gone, or have another type. New ones are welcome. */
export function changedFields(released: Fields, today: Fields): readonly string[] {
  return Object.entries(released).flatMap(([path, fields]) =>
    Object.entries(fields).flatMap(([name, type]) => {
      const found = today[path]?.[name];
      if (found === type || (found !== undefined && [found, type].includes('null'))) return [];
      return [`${path}: ${name} is ${found ?? 'gone'}, it was ${type}`];
    }),
  );
}
