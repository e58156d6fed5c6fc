// Declares the file store's JSON routes, `/v1/dfs/…`, and formats their responses as text.
//
// Both the node and the command line use each declaration. The node validates the arguments and calls `answer`, which
// delegates to `DfsRequests` (dfs-requests.ts). The command line derives a `grp dfs` command and its help from it, and
// prints the response with `text`. Routes without `text` have hand-written commands in @grp/cli.
//
// In a declaration, `args` are the command's positional arguments and `flags` its options. Each is declared with its
// help text, as in `whole(help, min, max)` for an integer. If that text is empty, the parameter exists only in HTTP.
// `right` is the weakest right that a token needs, by default all rights.
//
// The second half of the file builds the report of `grp dfs repair`. It distinguishes three kinds of trouble. A version
// is "lost" if the repair knows of no good replica, which may just mean that a server is down. It is "gone" if all
// servers have confirmed that they do not have it, and "corrupt" if only corrupt replicas are left.
import { sanitizeText } from '@grp/core';
import { plural, shellWord } from '@grp/core/internal';
import { anyText, bytesText, get, optional, post, text, toggle, whole, type Terminal } from '@grp/host/api';
import type { CheckReach, DfsRequests, RepairDocument } from './dfs-requests.ts';
import type { GoneVersion } from '../replicas/gone.ts';

/** Tells the user what to do about a version whose content no server has any more. */
export const goneHint =
  'Bring it from a backup with "grp dfs restore", which also completes a restore that had room only for the names. If no backup has it, put the file again, or delete all its versions with "grp dfs rm --erase NAME".';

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
        { title: 'NAME', text: (file) => file.name },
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
        `${sanitizeText(stat.name, { lengthMax: 1_100 })}: version ${version}, ${bytesText(bytes)}, put at ${at}`,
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
        { title: 'NAME', text: (file) => file.name },
        { title: 'VERSION', text: ({ version }) => String(version), align: 'right' },
        { title: 'BYTES', text: (file) => bytesText(file.bytes), align: 'right' },
      ]);
      return `${head}\n${rows}`;
    },
  }),
  repair: get('/v1/dfs/repair', {
    summary: 'Show the state of the repair',
    right: 'read',
    flags: {}, // refuses any query parameter
    answer: (dfs: DfsRequests, _input, { signal }) => dfs.repair({ signal }),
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

function notAskedLine({ node, problem }: NonNullable<CheckReach['notAsked']>[number]): string {
  return `NOT checked: ${sanitizeText(node)}, because it ${problem === 'down' ? 'is down' : 'does not respond'}.`;
}

/**
 * Formats one server's result of a check. `copies` counts the replicas that it has read. `lostFiles` counts the
 * server's open files that were removed or replaced on its disk, and that it writes again.
 */
function resultLine({ node, copies, damaged, lostFiles, problem }: NonNullable<CheckReach['checked']>[number]): string {
  if (problem !== undefined) {
    return `NOT checked: ${sanitizeText(node)}, because of this error: ${sanitizeText(problem)}`;
  }
  const lost = lostFiles === 0 ? '' : `; ${plural(lostFiles, 'removed or replaced file')} written again`;
  return `Checked ${sanitizeText(node)}: ${plural(copies, 'replica')}, ${damaged} corrupt${lost}.`;
}

/** Describes the progress of a check of the replicas, server by server. Returns no lines if there is no check. */
function checkProgressLines({ checking, notAsked = [], checked = [] }: Partial<CheckReach>): readonly string[] {
  if (checking === undefined) return [];
  const running = checking.filter((one) => !checked.some(({ node }) => node === one));
  return [
    ...checked.map(resultLine),
    ...(running.length === 0
      ? []
      : [`Now reading their replicas: ${running.map((node) => sanitizeText(node)).join(', ')}.`]),
    ...notAsked.map(notAskedLine),
    ...(notAsked.some(({ problem }) => problem === 'down')
      ? ['If such a node is retired or lost, "grp node forget NAME" takes it off this list.']
      : []),
    ...(running.length === 0
      ? []
      : ['The check has not ended. "grp dfs repair --status" shows what it finds. The state so far:']),
  ];
}

/**
 * Mentions the number of running servers, because the repair is also idle if a version wants more replicas than there
 * are servers to hold them.
 */
function idleText({ servers }: RepairDocument): string {
  const running = plural(servers.filter(({ up }) => up).length, 'running file server');
  return `Idle: each version has its replicas, as far as ${running} can hold them.`;
}

/** Describes the work of the balancer, which moves replicas from fuller servers to emptier ones. */
function movingLines({ movesRemaining }: RepairDocument): readonly string[] {
  if (!movesRemaining) return [];
  return [`Moving: about ${plural(movesRemaining, 'more replica')}, to spread the files evenly over the servers.`];
}

function lossLine(word: string, { name, version }: GoneVersion): string {
  // Only the store's internal files have names that start with a slash.
  const part = name.startsWith('/') ? ' (a part of an S3 object, or a record of the store)' : '';
  return `${word} ${sanitizeText(name, { lengthMax: 1_100 })}, version ${version}${part}`;
}

/** Returns a line for each kind of problem that the repair has not resolved yet. `stateLines` reports lost versions. */
function pendingLines({ overReplicated, corrupt, misplaced, blocked }: RepairDocument): readonly string[] {
  return [
    overReplicated && `Surplus replicas remain for ${plural(overReplicated, 'version')}.`,
    corrupt && `Corrupt replicas remain for ${plural(corrupt, 'version')}, until a good one is verified.`,
    misplaced && `The replicas of ${plural(misplaced, 'version')} are in too few zones.`,
    blocked &&
      `No suitable server has room for a replica of ${plural(blocked, 'version')}. Free space, or add a file server.`,
  ].filter((line) => typeof line === 'string');
}

/**
 * Names the versions that are gone or corrupt, with advice on what to do. If there are none, says whether the repair is
 * blocked, working or idle.
 */
function stateLines(status: RepairDocument & Partial<CheckReach>): readonly string[] {
  const { idle, lost, blocked = 0, copying, gone: named = [], checked = [] } = status;
  const gone = named.filter(({ isCorrupt }) => isCorrupt !== true);
  const corrupt = [
    ...named.filter(({ isCorrupt }) => isCorrupt),
    ...checked.flatMap(({ unrepairable = [] }) => unrepairable),
  ];

  // `blocked` counts the versions that need a copy for which no server has room, and `copying` the copies in progress.
  const moving = movingLines(status);
  if (gone.length + corrupt.length === 0) {
    // While the balancer is moving replicas, `copying` counts only those moves, so it does not show that the repair is
    // making progress.
    if (blocked > 0 && (copying === 0 || moving.length > 0)) return ['Blocked.', ...moving, ...pendingLines(status)];
    if (!idle) return ['At work.', ...moving, ...pendingLines(status)];
    return [...(moving.length > 0 ? moving : [idleText(status)]), ...pendingLines(status)];
  }

  const goneLines = [
    'All file servers run, and none has the content of these versions:',
    ...new Set(gone.map((one) => lossLine('GONE', one))),
  ];
  const corruptLines = [
    'The last replica of these versions is corrupt (each node names up to 20):',
    ...new Set(corrupt.map((one) => lossLine('CORRUPT', one))),
  ];
  // Count the lost versions that are not named above. `lost` counts each part of an S3 object, and so does `named`,
  // whereas the lines show an object only once. The `- 1` is for the heading in `corruptLines`.
  const unnamed = lost - Math.max(named.length, gone.length + corruptLines.length - 1);
  return [
    ...(gone.length > 0 ? goneLines : []),
    ...(corrupt.length > 0 ? corruptLines : []),
    ...(unnamed > 0
      ? [`No ${status.corrupt ? 'good ' : ''}replica is known of ${plural(unnamed, 'more version')}.`]
      : []),
    goneHint,
    'After a new put, the bad version stays in this list. With --keep 1, the put deletes all older versions, as do later puts.',
    '"grp dfs export DIR" saves the newest version of each file and S3 object, and names those that it cannot read.',
    ...moving,
    ...pendingLines(status),
  ];
}

/** Formats the output of `grp dfs repair`: the progress of a check, the state of the repair, and the file servers. */
export function repairText(status: RepairDocument & Partial<CheckReach>, { table }: Terminal): string {
  const { underReplicated, lost, copying, copiesDone, copyBytesDone, deletionsPending, rotReported } = status;
  return [
    ...checkProgressLines(status),
    ...stateLines(status),
    `files ${status.files}, versions ${status.versions}, under-replicated ${underReplicated}, lost ${lost}`,
    // "Rot" counts the replicas that were reported as corrupt or missing.
    `copying ${copying}; copied ${copiesDone} (${bytesText(copyBytesDone)}); to delete ${deletionsPending}; rot found ${rotReported}`,
    table(status.servers, [
      { title: 'NODE', text: ({ node }) => node },
      { title: 'STATE', text: ({ up }) => (up ? 'up' : 'down') },
      { title: 'FREE', text: ({ freeBytes }) => (freeBytes === null ? '' : bytesText(freeBytes)), align: 'right' },
      { title: 'ADDRESS', text: ({ address }) => address },
    ]),
  ].join('\n');
}
