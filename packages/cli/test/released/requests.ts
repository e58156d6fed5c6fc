import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { askS3, type S3Request } from './objects.ts';

/** One JSON document, as the command line or the HTTP API gives it. */
export type Document = Readonly<Record<string, unknown>>;

/**
 * What is asked of a cluster: by a command line, for `chat` as an account; a key of the map that the role raft keeps; or
 * by an S3 client. `mustFail`: the response is the code of the command's error.
 */
export type ReadRequest =
  | { readonly argv: readonly string[]; readonly account?: string | undefined; readonly mustFail?: boolean }
  | { readonly mapKey: string }
  | S3Request;

/** A request with the response that the release gave which wrote the data. */
export type Recorded = ReadRequest & { readonly answer: Document };

/** A cluster that can be asked, whichever release runs it. */
export interface Asked {
  /** Runs one command line with `--json`. @throws Error unless it prints one document and ends with code 0 */
  grp(argv: readonly string[], input?: string): Promise<Document>;
  /** The HTTP API of one node. */
  readonly http: string;
  /** A file that may be overwritten. */
  readonly scratch: string;
}

/** These change with time, chance or place, not with what is stored. */
const volatile: ReadonlySet<string> = new Set([
  'replicas',
  'path',
  'members',
  'durationMs',
  'next',
  'isOverdue',
  'absent',
]);

export interface Account {
  readonly name: string;
  readonly password: string;
}

/** Sends one request; fields that do not come from what is stored are left out. */
export async function ask(cluster: Asked, read: ReadRequest, accounts: readonly Account[]): Promise<Document> {
  if ('mapKey' in read) return stable(await readMap(cluster.http, read.mapKey)) as Document;
  if ('s3' in read) return askS3(await fetchS3Url(cluster.http), read);
  const { argv, account, mustFail } = read;
  if (account !== undefined) await logIn(cluster, account, accounts);
  if (mustFail === true) {
    return cluster.grp(argv).catch((cause: unknown) => ({ refused: /"code":"(\w+)"/.exec(String(cause))?.[1] }));
  }
  // Its response has the digest of the bytes that arrived.
  const isCopy = argv[0] === 'dfs' && argv[1] === 'get';
  return stable(await cluster.grp(isCopy ? [...argv, cluster.scratch] : argv)) as Document;
}

/** From here on the chat commands are those of this account. */
export async function logIn(cluster: Asked, name: string, accounts: readonly Account[]): Promise<void> {
  const password = accounts.find((account) => account.name === name)?.password;
  await cluster.grp(['chat', 'login', name, '--password-stdin'], password);
}

/** The address of a node for S3 clients. */
export async function fetchS3Url(http: string): Promise<string> {
  return ((await (await fetch(`${http}/v1/node/status`)).json()) as { s3: { url: string } }).s3.url;
}

/** A read is refused while the servers elect a leader, which they may do at any time. */
async function readMap(http: string, key: string, triesLeft = 100): Promise<unknown> {
  const response = await fetch(`${http}/v1/raft/map`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ type: 'get', key }),
  });
  const reply = await response.text();
  if (response.ok) return JSON.parse(reply);
  if (triesLeft === 0 || !/RAFT_NOT?_LEADER|RAFT_TRANSFERRING/.test(reply)) {
    throw new Error(`${response.status}: ${reply}`);
  }
  await sleep(200);
  return readMap(http, key, triesLeft - 1);
}

function stable(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(stable);
  if (typeof value !== 'object' || value === null) return value;
  const kept = Object.entries(value).filter(([name]) => !volatile.has(name));
  return Object.fromEntries(kept.map(([name, one]) => [name, stable(one)]));
}

/**
 * Is everything that was recorded still there? Fields may have been added; lists have the same length and order.
 * @returns the paths of the values that differ
 */
export function differences(recorded: unknown, today: unknown, path = ''): readonly string[] {
  if (Array.isArray(recorded)) {
    if (!Array.isArray(today) || today.length !== recorded.length) return [`${path}: another number of entries`];
    return recorded.flatMap((one, index) => differences(one, today[index], `${path}[${index}]`));
  }
  if (typeof recorded === 'object' && recorded !== null) {
    if (typeof today !== 'object' || today === null) return [`${path}: ${JSON.stringify(today)}`];
    const found = today as Readonly<Record<string, unknown>>;
    return Object.entries(recorded).flatMap(([name, one]) =>
      volatile.has(name) ? [] : differences(one, found[name], `${path}.${name}`),
    );
  }
  if (isDeepStrictEqual(recorded, today)) return [];
  return [`${path}: ${JSON.stringify(today)} instead of ${JSON.stringify(recorded)}`];
}
