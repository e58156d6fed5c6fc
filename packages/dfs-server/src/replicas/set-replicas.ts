// Changes the replication factor of stored files, one page of versions at a time. The master then makes the replicas.
import { dfsError, type Manifest, type MetaReply, type MetaRequest } from '@grp/dfs/portable';

/** Sends a request to the metadata, until the response has this kind. @throws GrpError */
export type Ask = <Kind extends MetaReply['kind']>(
  request: MetaRequest,
  kind: Kind,
) => Promise<Extract<MetaReply, { kind: Kind }>>;

/** Where a page begins: after this version of this file. */
interface Place {
  readonly after?: string | undefined;
  readonly afterVersion?: number | undefined;
}

export interface ReplicasChange extends Place {
  readonly replicas: number;
  readonly prefix: string;
  /** Also changes the versions with a higher factor. */
  readonly lower: boolean;
}

/** What one page has changed. */
export interface ChangedPage {
  /** The versions with the prefix. Each part of a large object counts as a version. */
  readonly found: number;
  readonly changed: number;
  /** Versions that keep their higher factor. */
  readonly higher: number;
  /** Absent: this was the last page. */
  readonly next?: Required<Place>;
}

/** The versions in one page, and in one log entry. */
const pageVersions = 1_000;
/** The default for new files, which a store may also have with fewer servers. */
const usualReplicas = 3;

/** Idempotent. @throws GrpError DFS_REQUEST_INVALID, and as `ask` */
export async function setReplicas(ask: Ask, change: ReplicasChange): Promise<ChangedPage> {
  const { replicas } = change;
  const serverCount = (await ask({ kind: 'servers' }, 'servers-listed')).view.servers.filter(({ up }) => up).length;
  // With files that can never have their replicas, no server may stop or retire.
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
  // The parts of an object are files with other names.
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
