// Declares the file store's JSON routes, `/v1/dfs/…`, and formats their responses as text.
//
// Both the node and the command line use each declaration. The node validates the arguments and calls `answer`, which
// delegates to `DfsRequests` (dfs-requests.ts). The command line derives a `grp dfs` command and its help from it, and
// prints the response with `text`. Routes without `text` have hand-written commands in @grp/cli.
//
// In a declaration, `args` are the command's positional arguments and `flags` its options. Each is declared with its
// help text, as in `whole(help, min, max)` for an integer. If that text is empty, the parameter exists only in HTTP.
// `right` is the weakest right that a token needs, by default all rights.
import { sanitizeText } from '@grp/core';
import { escapeName, plural, shellWord } from '@grp/core/internal';
import { anyText, bytesText, get, optional, post, text, toggle, whole } from '@grp/host/api';
import type { DfsRequests } from './dfs-requests.ts';

const name = anyText('name of the file in the store');

const local = toggle(
  "use this node's own copy of the metadata; works without a majority, but may miss the latest changes",
);

/** The query parameters of `/v1/dfs/files/NAME`, by HTTP method. file-routes.ts implements those routes. */
export const fileQuery = {
  get: { version: whole('version to read (default: the newest)', 1, Number.MAX_SAFE_INTEGER), local },
  put: {
    'if-version': whole(
      "store only if the file's newest version is this one; 0 means that the file must not exist",
      0,
      Number.MAX_SAFE_INTEGER,
    ),
    'if-absent': toggle('store only if the file does not exist'),
    replicas: whole('replication factor: number of replicas (default: 3)', 1, 16),
    keep: whole('number of versions to keep of this file (default: 5; all in a bucket with versioning)', 1, 100_000),
    'request-id': anyText('', { pattern: '^[!-~]{1,64}$' }),
    attributes: anyText(''),
    'bytes-hint': whole('', 0, Number.MAX_SAFE_INTEGER),
  },
  delete: {
    'if-version': whole("remove only if the file's newest version is this one", 1, Number.MAX_SAFE_INTEGER),
    erase: toggle('delete all versions immediately and free their space; cannot be undone'),
    'request-id': anyText(''),
  },
};

function unmatchedText(prefix: string): string {
  const message = `No files whose names begin with ${JSON.stringify(prefix)}.`;
  const isPath = /^(?:\/|\.\.?(?:\/|$))/.test(prefix);
  return isPath ? `${message} Names have no leading "/" or "./"; "grp dfs ls" lists all files.` : message;
}

/** The file store's JSON routes. The content of files and the inventory are streamed, and have separate routes. */
export const dfsApi = {
  ls: get('/v1/dfs/ls', {
    right: 'read',
    summary: 'List files and the nodes that store them',
    description: 'Lists the files whose names start with PREFIX, in alphabetical order.',
    examples: {
      Everything: 'grp dfs ls',
      'Show which nodes store a file': 'grp dfs ls reports/2026/report.pdf --json',
      'The next page': 'grp dfs ls logs/ --after logs/k.txt --limit 100',
    },
    args: { prefix: optional(anyText('list only the files whose names start with this prefix')) },
    flags: {
      local,
      removed: toggle('list removed files instead, with the version to pass to "dfs restore-version"'),
      limit: whole('maximum number of entries to list (default: all)', 1, 10_000),
      after: anyText('list only the names that sort after this one', { shown: 'FILE' }),
    },
    answer: (dfs: DfsRequests, input, { signal }) => dfs.list({ ...input, signal }),
    text: ({ files, next, unmatchedPrefix }, { table }) => {
      if (files.length === 0 && next === undefined) {
        return unmatchedPrefix === undefined ? 'No files.' : unmatchedText(unmatchedPrefix);
      }
      const drawn = table(files, [
        { title: 'NAME', text: (file) => escapeName(file.name) },
        { title: 'VERSION', text: ({ version }) => String(version), align: 'right' },
        { title: 'BYTES', text: ({ bytes }) => bytesText(bytes), align: 'right' },
        { title: 'REPLICAS', text: ({ replicas }) => replicas.join(' ') },
        { title: 'PUT AT', text: ({ at }) => at ?? '' },
      ]);
      return next === undefined
        ? drawn
        : `${drawn}\n… and more: --after ${shellWord(sanitizeText(next, { lengthMax: 1_100 }))}`;
    },
  }),
  versions: get('/v1/dfs/versions', {
    summary: 'List the versions of a file, newest first',
    right: 'read',
    description: `The column VERSION is the number to pass to "dfs get --version". A version's number never changes. The numbers have gaps, because all files share one counter. The column ORDER is the position among the versions that the store still keeps, starting with the oldest.
Removing a file also creates a version. To download several versions, run: grp dfs get-versions NAME N DIR`,
    examples: {
      'The last three': 'grp dfs versions config.json -n 3',
      'All versions, as JSON': 'grp dfs versions config.json --json',
    },
    args: { name },
    flags: {
      local,
      limit: { ...whole('maximum number of entries to list (default: all)', 1, 1_000), typedAs: 'count', char: 'n' },
      before: whole('list only the versions with a lower number than this', 1, Number.MAX_SAFE_INTEGER),
      unnumbered: toggle(''),
    },
    answer: (dfs: DfsRequests, input, { signal }) => dfs.versions({ ...input, signal }),
    text: ({ versions }, { table }) =>
      table(versions, [
        { title: 'VERSION', text: ({ version }) => String(version), align: 'right' },
        { title: 'ORDER', text: ({ order }) => (order === undefined ? '' : ordinal(order)), align: 'right' },
        { title: 'BYTES', text: ({ bytes, deleted }) => (deleted ? 'removed' : bytesText(bytes)), align: 'right' },
        { title: 'PUT AT', text: ({ at }) => at ?? '' },
        { title: 'SHA-256', text: ({ sha256 }) => sha256 },
      ]),
  }),
  stat: get('/v1/dfs/stat', {
    summary: "Show a file's version, checksum and replicas",
    right: 'read',
    description:
      'The state of a replica is "live", "down" (its node is unavailable) or "altered" (it is known to be corrupt). With --verify, the nodes read their replicas, so the state can also be "missing". For an S3 object that is stored in parts, each node shows the worst state among its parts.',
    examples: {
      'A file': 'grp dfs stat reports/2026/report.pdf',
      'Also verify all its replicas': 'grp dfs stat config.json --verify --json',
    },
    args: { name },
    flags: { verify: toggle('make the nodes read their replicas and verify the checksums') },
    answer: (dfs: DfsRequests, input, { signal }) => dfs.stat({ ...input, signal }),
    text: (stat, { table }) => {
      const { version, bytes, sha256, at, replicas, replicasWanted, underReplicated } = stat;
      const live = stat.parts?.replicasLive ?? replicas.filter((replica) => replica.state === 'live').length;
      const state = underReplicated ? `under-replicated: ${live} of ${replicasWanted}` : `${replicasWanted} wanted`;
      const rows = table(replicas, [
        { title: 'REPLICA', text: ({ node }) => node },
        { title: 'STATE', text: (replica) => replica.state },
        { title: 'SHA-256', text: (replica) => replica.sha256 ?? '' },
      ]);
      return [
        `${escapeName(stat.name)}: version ${version}, ${bytesText(bytes)}, put at ${at}`,
        `sha256 ${sha256}`,
        `replicas (${state})`,
        rows,
      ].join('\n');
    },
  }),
  store: get('/v1/dfs/store', {
    summary: 'Show what one node stores',
    right: 'read',
    description:
      'Lists the replicas on the disk of the node in --node, with their file names where the node knows them.',
    examples: {
      'The third node': 'grp dfs store --node n3',
      'The first node, as JSON': 'grp dfs store --json',
    },
    flags: { limit: whole('', 1, 100_000), after: anyText('') },
    answer: (dfs: DfsRequests, input) => dfs.store(input),
    text: ({ node, bytes, freeBytes, files, others }, { table }) => {
      const rest = others === 0 ? '' : `, and ${others} blobs of no version`;
      const head = `${sanitizeText(node)} holds ${plural(files.length, 'version')}, ${bytesText(bytes)}${rest}; ${bytesText(freeBytes)} free`;
      if (files.length === 0) return head;
      const rows = table(files, [
        { title: 'NAME', text: (file) => escapeName(file.name) },
        { title: 'VERSION', text: ({ version }) => String(version), align: 'right' },
        { title: 'BYTES', text: (file) => bytesText(file.bytes), align: 'right' },
      ]);
      return `${head}\n${rows}`;
    },
  }),
  repair: get('/v1/dfs/repair', {
    summary: 'Show the state of the repair',
    right: 'read',
    flags: { local: toggle('') },
    answer: (dfs: DfsRequests, input, { signal }) => dfs.repair({ ...input, signal }),
  }),
  checkAll: post('/v1/dfs/repair', {
    summary: 'Let this node check all its replicas now',
    flags: {
      everywhere: toggle('also ask all other file servers'),
      check: optional(text('an id of your choice; repeat the request with it to get the results', 64, 'ID')),
    },
    mayOmitBody: true,
    answer: (dfs: DfsRequests, input) => dfs.checkAll(input),
  }),
  setrep: post('/v1/dfs/setrep', {
    summary:
      'Set the replication factor of up to 1,000 versions; if the response has "next", repeat the request with it',
    args: { replicas: whole('', 1, 16), prefix: optional(anyText('')) },
    flags: { lower: toggle(''), after: anyText(''), afterVersion: whole('', 1, Number.MAX_SAFE_INTEGER) },
    answer: (dfs: DfsRequests, input, { signal }) => dfs.setrep({ ...input, signal }),
  }),
  restoreVersion: post('/v1/dfs/restore-version', {
    summary: 'Make an earlier version of a file the newest one, also after the file was deleted',
    right: 'write',
    args: { name, version: whole('', 1, Number.MAX_SAFE_INTEGER) },
    answer: (dfs: DfsRequests, input) => dfs.restoreVersion(input),
  }),
};

/** The same listing as `ls`, at the path that the web page and the console use. */
export const filesRoute: typeof dfsApi.ls = { ...dfsApi.ls, path: '/v1/dfs/files' };

const ordinalSuffixes: Readonly<Record<string, string>> = { one: 'st', two: 'nd', few: 'rd' };

/** Formats a number as an English ordinal, such as `1st`, `2nd` or `11th`. */
export function ordinal(number: number): string {
  return `${number}${ordinalSuffixes[new Intl.PluralRules('en', { type: 'ordinal' }).select(number)] ?? 'th'}`;
}
