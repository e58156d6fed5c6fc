// Keeps deleted content from the users of the web page. file-routes.ts adds these hooks and routes to its scope, so a
// request has already passed the checks of the session, the room and the bucket.
//
// To delete a file, the store adds a "marker", which is a version without content. It keeps the earlier versions, also
// if the name is used again. For users, all versions up to the newest marker are gone: they cannot be listed,
// downloaded or restored. Two routes erase a single version from the store:
// - `undeletePath` erases the marker, which brings the file back as it was, with its versions. It needs the code `undo`
//   from the response to the deletion, so that nobody else can bring back what a user has deleted.
// - `erasePath` erases an attachment that its author has removed from a draft.
import { createHmac, randomBytes } from 'node:crypto';
import { dfsError, fileIn, type DfsClient } from '@grp/dfs-server/internal';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { withBody, type BodyOf } from './fields.ts';

export type Store = Pick<DfsClient, 'list' | 'versions' | 'remove'>;
type Versions = Awaited<ReturnType<Store['versions']>>;

export const undeletePath = '/api/files/undelete';
const erasePath = '/api/files/erase';

/** The most versions that the store returns in one call. */
export const versionsMax = 1_000;
/** The timeout of our own calls to the store. It matches how long the store's routes wait for a leader. */
export const timeoutMs = 10_000;

const fields = {
  name: { type: 'string', maxLength: 1_024 },
  // To the store, version 0 would mean all versions.
  version: { type: 'integer', minimum: 1, maximum: Number.MAX_SAFE_INTEGER },
} as const;
const undeleteFields = { ...fields, undo: { type: 'string', maxLength: 64 } } as const;

/** Returns the versions of a file, newest first, or an empty list if the file does not exist. */
export function fetchVersions(store: Store, name: string, limit: number): Promise<Versions> {
  return store.versions(name, { limit, timeoutMs }).catch((cause: { readonly code?: string }) => {
    if (cause.code === 'DFS_NOT_FOUND') return [];
    throw cause;
  });
}

/** Returns the version that a request names, if any. */
export function versionIn({ method, body, query }: FastifyRequest): number | undefined {
  return ((method === 'POST' ? body : query) as { readonly version?: number }).version;
}

/** Returns the versions that are newer than the newest marker. */
function sinceDeletion(versions: Versions): Versions {
  const marker = versions.findIndex(({ blob }) => blob === undefined);
  return marker < 0 ? versions : versions.slice(0, marker);
}

/**
 * Whether users may have the content of a version. They may if it was stored since the last deletion, or if exactly the
 * same content was. `grp dfs restore-version` makes such a copy, and messages still name the original.
 */
function isAvailable(versions: Versions, wanted: number): boolean {
  // An S3 object in parts has an empty checksum.
  const { sha256 = '' } = versions.find(({ version }) => version === wanted) ?? {};
  return sinceDeletion(versions).some((one) => one.version === wanted || (sha256 !== '' && one.sha256 === sha256));
}

/** Refuses the requests for deleted versions, and removes these versions from listings. */
export function hideDeleted(scope: FastifyInstance, store: Store): void {
  scope.addHook('preHandler', async (request) => {
    const [name, version] = [fileIn(request), versionIn(request)];
    if (version === undefined || [undeletePath, erasePath].includes(request.routeOptions.url ?? '')) return;
    if (!isAvailable(await fetchVersions(store, name, versionsMax), version)) throw notFound(name, version);
  });
  scope.addHook('preSerialization', async (request, _reply, payload) => {
    const { versions, next, ...rest } = payload as { versions?: readonly { version: number }[]; next?: number };
    if (versions === undefined) return payload;
    // The listing itself may not reach the marker, because it can begin at any version.
    const oldest = sinceDeletion(await fetchVersions(store, fileIn(request), versionsMax)).at(-1)?.version ?? Infinity;
    const hasMore = next !== undefined && next > oldest;
    return { ...rest, versions: versions.filter(({ version }) => version >= oldest), ...(hasMore && { next }) };
  });
}

/** @param uploaderOf returns the user of a request for a room's file, and undefined for any other file */
export function erasingRoutes(
  scope: FastifyInstance,
  store: Store,
  uploaderOf: (request: FastifyRequest) => string | undefined,
): void {
  const secret = randomBytes(32);
  const undoOf = (name: string, version: number | undefined): string =>
    createHmac('sha256', secret).update(`${version} ${name}`).digest('base64url');
  scope.addHook('preSerialization', async (request, reply, payload: { readonly version?: number }) =>
    request.method === 'DELETE' && reply.statusCode === 200
      ? { ...payload, undo: undoOf(fileIn(request), payload.version) }
      : payload,
  );

  scope.post<{ Body: BodyOf<typeof undeleteFields> }>(undeletePath, withBody(undeleteFields), async ({ body }) => {
    const { name, version, undo } = body;
    if (undo !== undoOf(name, version)) throw notFound(name, version);
    const [marker, before] = (await fetchVersions(store, name, versionsMax)).filter((one) => one.version <= version);
    // A file that keeps only one version has lost its content to the marker.
    if (marker?.version !== version || before?.blob === undefined) throw notFound(name, version);
    // Without the condition, this would uncover the deleted versions below a new file of the same name.
    await store.remove(name, { erase: version, ifVersion: version, timeoutMs });
    return {};
  });
  scope.post<{ Body: BodyOf<typeof fields> }>(erasePath, withBody(fields), async (request) => {
    const { name, version } = request.body;
    const found = (await fetchVersions(store, name, versionsMax)).find((one) => one.version === version);
    if (found?.author === undefined || found.author !== uploaderOf(request)) throw notFound(name, version);
    await store.remove(name, { erase: version, timeoutMs });
    return {};
  });
}

function notFound(name: string, version: number): Error {
  return dfsError('DFS_NOT_FOUND', { context: { file: `version ${version} of ${name}` } });
}
