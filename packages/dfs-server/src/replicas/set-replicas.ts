// Implements `grp dfs setrep`, which changes the replication factor of stored versions. Each request handles one page
// of versions, and the client repeats it for the next page. Only the metadata changes here. The master (the metadata's
// leader) then adds or drops replicas in the background.
import { dfsError, type Manifest, type MetaReply, type MetaRequest } from '@grp/dfs/internal';

/** Sends a request to the metadata, and retries until it gets a reply of the given kind. @throws GrpError */
export type Ask = <Kind extends MetaReply['kind']>(
  request: MetaRequest,
  kind: Kind,
) => Promise<Extract<MetaReply, { kind: Kind }>>;

/** A cursor for paging. The page starts after the version `afterVersion` of the file `after`. */
interface Place {
  readonly after?: string | undefined;
  readonly afterVersion?: number | undefined;
}

export interface ReplicasChange extends Place {
  readonly replicas: number;
  readonly prefix: string;
  /** Whether to lower the factor of versions that have a higher one. Otherwise, factors are only raised. */
  readonly lower: boolean;
}

/** The result for one page. */
export interface ChangedPage {
  /** How many versions the page has. Each part of an S3 object is counted as a further version. */
  readonly found: number;
  readonly changed: number;
  /** How many versions keep a higher factor, because `lower` was not set. */
  readonly higher: number;
  /** Where the next page starts. Absent after the last page. */
  readonly next?: Required<Place>;
}

/** The maximum number of versions in a page. They are changed with a single log entry. */
const pageVersions = 1_000;
/** The default factor of new files. A factor up to this is accepted even if the store has fewer servers. */
const usualReplicas = 3;

/**
 * Changes one page of versions. It is idempotent, so a failed request can be repeated.
 * @throws GrpError DFS_REQUEST_INVALID if too few servers are running for the factor, and the errors of `ask`
 */
export async function setReplicas(ask: Ask, change: ReplicasChange): Promise<ChangedPage> {
  const { replicas } = change;
  const serverCount = (await ask({ kind: 'servers' }, 'servers-listed')).view.servers.filter(({ up }) => up).length;
  // Refuse a factor that cannot be reached. The versions would stay short of replicas, which can prevent servers from
  // stopping or retiring.
  if (replicas > Math.max(usualReplicas, serverCount)) {
    throw dfsError('DFS_REQUEST_INVALID', {
      context: { problem: `${replicas} replicas need as many file servers, and the store has ${serverCount}` },
      hint: 'Start more nodes with the role dfs, or choose a lower number.',
    });
  }
  return changePage(ask, change);
}

async function changePage(ask: Ask, change: ReplicasChange): Promise<ChangedPage> {
  const { replicas, lower, prefix, after, afterVersion } = change;
  const request = { kind: 'browse', prefix, after, afterVersion, limit: pageVersions, history: true } as const;
  const { versions, more } = await ask(request, 'browsed');
  const isChanged = (one: Manifest): boolean => one.replicas < replicas || (lower && one.replicas > replicas);
  const blobs = versions.flatMap((one) => (one.blob !== undefined && isChanged(one) ? one.blob : []));
  if (blobs.length > 0) await ask({ kind: 'set-replicas', replicas, blobs }, 'done');
  const counts = {
    found: versions.length,
    changed: blobs.length,
    higher: lower ? 0 : versions.filter((one) => one.replicas > replicas).length,
  };
  // The parts of an S3 object are internal files under a different prefix. Change them along with their object, unless
  // the request's prefix covers them anyway.
  for (const { parts } of versions) {
    if (parts === undefined || parts.prefix.startsWith(prefix)) continue;
    for (let place: Place | undefined = {}; place !== undefined;) {
      const page: ChangedPage = await changePage(ask, { replicas, lower, prefix: parts.prefix, ...place });
      for (const count of ['found', 'changed', 'higher'] as const) counts[count] += page[count];
      place = page.next;
    }
  }
  const last = more ? versions.at(-1) : undefined;
  return { ...counts, ...(last && { next: { after: last.name, afterVersion: last.version } }) };
}
