// Opens the role dfs on a node, and presents it to the host. definition.ts loads this file on demand.
//
// The components that do the work belong to `DfsPart` (dfs-part.ts). This file connects them to the host's hooks for
// starting and stopping, health, decommissioning, metrics and HTTP routes. There are two sets of routes. Operators get
// all of them. Users who are logged in to the chat's web page (@grp/web-server) get no backup routes, and
// `enforceUserRights` restricts the rest.
//
// A "blob" is the content of one version of a file. The "master" runs on the leader of the metadata's Raft group, and
// directs the repair of missing or corrupt replicas of blobs. The metadata is the table of files and their versions.
import { join } from 'node:path';
import { invariant } from '@grp/core';
import { declareAllDown, dfsError, DfsMeta, serviceConfig, type RepairStatus } from '@grp/dfs/internal';
import { openBlobStore, type DfsClient } from '@grp/dfs/node';
import { serve, type Registry, type Router, type RunningRole } from '@grp/host';
import { byLabel, httpError, nodeError } from '@grp/host/api';
import {
  scaledToMemory,
  servePerRequest,
  storeRecordName,
  type InternalRoleContext,
  type OfflineState,
} from '@grp/host/internal';
import { LimitedState } from '@grp/host/internal/raft';
import type { Access } from '@grp/s3';
import { hasRight } from '@grp/s3/internal';
import { swim } from '@grp/swim-server';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { backupRoutes } from './backup/routes.ts';
import { dfsServerConfig } from './config.ts';
import { forget, obstaclesTo, retire } from './servers/departure.ts';
import { DfsPart, type DfsContext } from './dfs-part.ts';
import { DfsRequests, type ListDocument } from './http/dfs-requests.ts';
import { fileIn, namesRoomFile } from './http/file-names.ts';
import { fileRoutes } from './http/file-routes.ts';
import { inventoryRoute } from './http/inventory.ts';
import { manifestApi } from './http/manifest-routes.ts';
import { checkContent } from './servers/lost-names.ts';
import { markNewDisk } from './servers/new-disk.ts';
import type { DfsRoleOptions } from './options.ts';
import { dfsApi, filesRoute } from './http/routes.ts';
import { endKeys, s3Api } from './http/s3-routes.ts';
import { Transfers } from './http/transfers.ts';
import { dfsCapacities, limitedMeta } from './state.ts';

const folder = 'dfs';

/**
 * Opens the blob store in the node's data directory and creates the role's components, without starting them.
 * @param own the options of this role
 */
export async function openDfsRole(host: InternalRoleContext, own: DfsRoleOptions): Promise<RunningRole<DfsClient>> {
  const transfersMax = own.config?.transfersMax ?? scaledToMemory(dfsServerConfig.defaults.transfersMax);
  const context = {
    ...host,
    own,
    network: host.network(),
    config: dfsServerConfig.resolve({ ...own.config, transfersMax }),
  };
  const { dataDir, logger } = context;
  const member = host.service(swim);
  if (dataDir === undefined) throw nodeError('NODE_DATA_DIR_NEEDED', { context: { group: folder } });
  invariant(member !== undefined, 'swim is opened before the roles that need it');

  // The host has already locked the data directory, so the blob store needs no lock of its own.
  const store = await openBlobStore({
    dataDir: dataDir.file(folder),
    exclusive: false,
    logger,
    config: own.store ?? {},
  });

  const joinAdvice = await checkContent(context, dataDir.folder, store).catch(async (cause: unknown) => {
    await store.close();
    throw cause;
  });

  // A disk without blobs may have replaced a lost one. The marker file keeps the node from being ready until it has
  // received its replicas, even across a restart.
  const newDiskFile = dataDir.file('dfs-new-disk');
  if (store.status().blobs === 0) await markNewDisk(newDiskFile);
  const part = new DfsPart({ ...context, joinAdvice }, member, store, {
    newDisk: newDiskFile,
    // The replicas that are known to be corrupt.
    corrupt: dataDir.file('dfs-corrupt'),
    scrub: dataDir.file('dfs-scrub'),
    // With these two files, the node detects and remembers that its blobs may not belong to its metadata. It then keeps
    // the "unnamed" blobs, to which no version refers, instead of deleting them.
    unnamed: dataDir.file('dfs-names-lost'),
    record: join(dataDir.file(folder), storeRecordName),
  });
  const s3 = await part.checkS3();

  return {
    service: part.client,
    ...(s3 && { listen: async () => s3.endpoints, status: () => ({ s3: s3.summary() }) }),
    start: () => part.start(),
    stop: (how) => part.stop(how),
    started: () => part.hasStarted,
    notReady: () => part.notReady(),
    warning: () =>
      part.leaderPort.warning() ??
      part.unnamed.warning() ??
      part.registration.warning() ??
      part.limits.warning() ??
      part.slowServer.warning(),
    capacities() {
      const { bytes, freeBytes } = store.status();
      const reserveBytes = own.service?.reserveBytes ?? serviceConfig.defaults.reserveBytes;
      return dfsCapacities(part.meta, part.group, { bytes, freeBytes: freeBytes - reserveBytes });
    },
    // Decommissioning. `obstacles` gives the reasons against stopping a node or discarding its disk, `retire` moves
    // this node's replicas to other servers, and `forget` drops the record of a server that has left.
    obstacles: (name, intent) => obstaclesTo(part, name, intent),
    retire: (name, how) =>
      retire({ client: part.client, registration: part.registration, node: context.name }, name, how),
    forget: (name) => forget(part.client, part.meta, name),
    routes(router) {
      dfsRoutes(fastifyOf(router), part, context);
      serve(router, s3Api, part.access, context.clock);
    },
    userRoutes(router, userOf) {
      enforceUserRights(fastifyOf(router), part.access, userOf);
      dfsRoutes(fastifyOf(router), part, { ...context, userOf });
    },
    // Revokes the S3 access keys of closed chat accounts.
    endKeys: (isClosed) => endKeys(part.access, isClosed),
    metrics: (registry) => dfsMetrics(part, registry),
  };
}

/**
 * Streaming bodies need more of Fastify than the `Router` type exposes. The cast is safe with grp's HTTP servers, which
 * pass a complete Fastify instance.
 */
function fastifyOf(router: Router): FastifyInstance {
  return router as unknown as FastifyInstance;
}

/** Returns the metadata's state machine for commands that work on a stopped node, such as a recovery or a fork. */
export function offlineMetadata(): OfflineState {
  const meta = new DfsMeta();
  return {
    stateMachine: new LimitedState(limitedMeta(meta)),
    // Declare all file servers down. Otherwise, the surviving server would count the replicas on lost servers, and
    // could delete its own as surplus.
    lastCommands: () => declareAllDown(meta),
    // Check the disk to see which blobs are here. The metadata lists replicas by node name, and this directory may have
    // been used under several names. Small files whose content is still in the metadata (`inline`) need no blob.
    async lackedFiles(dataDir) {
      const store = await openBlobStore({ dataDir: join(dataDir, folder), exclusive: false });
      // Not `await using`, because Node.js 22 runs these sources too.
      try {
        const { blobs, inline } = meta.state;
        const lacked = [...blobs.values()].filter(({ blob }) => !store.has(blob) && !inline.get(blob));
        return [...new Set(lacked.map(({ name }) => name))].toSorted();
      } finally {
        await store.close();
      }
    },
  };
}

/** Registers the metrics of this node's blobs, its replica of the metadata, its S3 server and the master's repairs. */
function dfsMetrics(part: DfsPart, registry: Registry): void {
  const { store, server, scrubber, service } = part;
  registry.add(() => part.meta.state, {
    grp_dfs_files: [
      'Files, according to the metadata replica on this node.',
      ({ files, removed }) => files.size - removed.size,
    ],
    grp_dfs_versions: ['Versions of all files, deletion markers included.', ({ versionCount }) => versionCount],
    grp_dfs_bytes: ['Bytes of all versions, each counted once.', ({ bytes }) => bytes],
    grp_dfs_servers_up: [
      'File servers that the log has as up.',
      ({ servers }) => [...servers.values()].filter(({ up }) => up).length,
    ],
  });
  // The file server gets a new "incarnation" number each time that it joins the store.
  registry.add(() => part.registration, {
    grp_dfs_incarnation: [
      'Incarnation of the file server here; 0: it has not joined.',
      (registration) => registration.incarnation,
    ],
    grp_dfs_lives_total: [
      'Incarnations that the file server here has had since the start.',
      (registration) => registration.joinCount,
    ],
  });
  registry.add(() => store.status(), {
    grp_dfs_store_blobs: ['Blobs on this node.', ({ blobs }) => blobs],
    grp_dfs_store_bytes: ['Bytes of the blobs on this node.', ({ bytes }) => bytes],
    grp_dfs_store_free_bytes: ['Room for blobs on this node.', ({ freeBytes }) => freeBytes],
  });
  registry.add(() => server.status(), {
    grp_dfs_transfers: ['Transfers of blobs under way on this node.', ({ transfers }) => transfers],
    grp_dfs_server_events_total: [
      'What the file server did and refused.',
      ({ counters }) => byLabel('event', { ...counters, 'other-cluster': part.gate.refusedCount }),
    ],
  });
  // The scrubber periodically reads all blobs on this node to find corruption.
  registry.add(() => scrubber.counts, {
    grp_dfs_scrub_errors_total: ['Blobs that the scrub found altered on this node.', ({ errors }) => errors],
    grp_dfs_scrub_bytes_total: ['Bytes that the scrub has read.', ({ bytes }) => bytes],
    grp_dfs_scrub_passes_total: ['Passes of the scrub over all blobs.', ({ passes }) => passes],
  });
  if (part.s3 !== undefined) {
    registry.add(() => part.s3?.status(), {
      grp_s3_running: ['Requests of S3 clients that are being handled.', ({ running }) => running],
      grp_s3_requests_total: ['Requests of S3 clients.', ({ requests }) => requests],
    });
  }
  // Only the master counts these. The other servers report 0, so that every node has the same series.
  const idle = { copying: 0, underReplicated: 0, lost: 0, copiesDone: 0, copyBytesDone: 0, rotReported: 0 };
  const repair = async (): Promise<Pick<RepairStatus, keyof typeof idle | 'corrupt' | 'misplaced'>> => {
    const reply = await service.answer({ kind: 'repair-status' });
    return reply.kind === 'repair-status-reply' ? reply.status : idle;
  };
  registry.add(repair, {
    // Every server can count missing replicas in its metadata, but only the master also knows of corrupt replicas.
    grp_dfs_under_replicated_files: [
      'Versions with fewer replicas than wanted.',
      ({ underReplicated }) => Math.max(underReplicated, part.meta.state.blobs.deficientCount),
    ],
    grp_dfs_repair_copying: ['Replicas being made, on the master.', ({ copying }) => copying],
    grp_dfs_lost_files: ['Versions without a good replica, on the master.', ({ lost }) => lost],
    grp_dfs_corrupt_files: ['Versions with a corrupt replica, on the master.', ({ corrupt = 0 }) => corrupt],
    grp_dfs_misplaced_files: ['Versions in too few zones, on the master.', ({ misplaced = 0 }) => misplaced],
    grp_dfs_repair_copies_total: ['Replicas made by this master.', ({ copiesDone }) => copiesDone],
    grp_dfs_repair_bytes_total: ['Bytes of replicas made by this master.', ({ copyBytesDone }) => copyBytesDone],
    grp_dfs_rot_reported_total: [
      'Altered or missing replicas that this master was told of.',
      ({ rotReported }) => rotReported,
    ],
  });
}

interface RouteContext extends Pick<DfsContext, 'name' | 'config' | 'clock' | 'logger' | 'recorder'> {
  /** Returns the logged-in user, who is recorded as the author of new versions. Absent in the routes for operators. */
  readonly userOf?: (request: FastifyRequest) => string;
}

/** Registers the routes under `/v1/dfs/`. Those for backup and restore are only for operators. */
export function dfsRoutes(app: FastifyInstance, part: DfsPart, context: RouteContext): void {
  const { config, clock, logger, recorder, userOf } = context;
  const requests = new DfsRequests(part, context);
  const { restoreVersion, ...others } = dfsApi;
  serve(app, { ...others, filesRoute }, requests, clock);
  servePerRequest(app, { restoreVersion }, () => requests, { clock, config: { isConfidential: namesRoomFile } });
  inventoryRoute(app, part, clock);
  const transfers = new Transfers(config);
  fileRoutes(app, { part, transfers, clock, logger, recorder, userOf });
  if (userOf !== undefined) return;
  servePerRequest(app, manifestApi, () => ({ part, clock }), { clock, config: { isConfidential: namesRoomFile } });
  backupRoutes(app, { part, transfers, config, clock, logger });
}

/**
 * The request parameters that users may set. All others are reserved for operators. For example, `keep` and `erase`
 * would let a user delete other people's versions.
 */
const userParameters: ReadonlySet<string> = new Set([
  'name',
  'prefix',
  'after',
  'before',
  'limit',
  'version',
  'if-version',
  'if-absent',
  'replicas',
  'request-id',
  'undo', // of a route that the web server adds
]);

/**
 * Rejects a request that uses a parameter reserved for operators. A flag that is false is treated as absent.
 * @throws GrpError DFS_REQUEST_INVALID
 */
function checkUserParameters({ query, body }: FastifyRequest): void {
  for (const [name, value] of [...Object.entries(query ?? {}), ...Object.entries(body ?? {})]) {
    if (userParameters.has(name) || value === false) continue;
    throw dfsError('DFS_REQUEST_INVALID', { context: { problem: `only an operator can use the parameter ${name}` } });
  }
}

/**
 * Applies the permissions of S3 buckets to the users of the web page. A request for a file is rejected unless the user
 * may read or write that file, and a listing omits the buckets that the user may not list.
 *
 * The account `bob` has the rights of the S3 user `@bob`. S3 users that represent programs have no `@` in their names,
 * so nobody can gain a program's rights by registering an account with the same name.
 */
function enforceUserRights(app: FastifyInstance, access: Access, accountOf: (request: FastifyRequest) => string): void {
  const userOf = (request: FastifyRequest): string => `@${accountOf(request)}`;
  // This is the only listing of files that @grp/web-server offers to users. It refuses `ls` and the inventory.
  const isList = ({ routeOptions }: FastifyRequest): boolean => routeOptions.url === '/v1/dfs/files';
  app.addHook('preHandler', async (request) => {
    const file = fileIn(request);
    const user = userOf(request);
    const { version } = request.query as { version?: number };
    const right = request.method === 'GET' || request.method === 'HEAD' ? 'read' : 'write';
    checkUserParameters(request);
    if (!isList(request) && !(await access.allows(user, file, right, version))) {
      throw httpError('NODE_BUCKET_DENIED', { context: { bucket: file.slice(0, file.indexOf('/')), user, right } });
    }
  });
  // Filter the listings. If a page ends inside a hidden bucket, its cursor `next` would reveal a name in that bucket,
  // so move the cursor past the whole bucket. U+10FFFF is the highest code point.
  app.addHook('preSerialization', async (request, _reply, payload) => {
    const { files, next } = payload as Partial<ListDocument>;
    if (!isList(request) || files === undefined) return payload;
    const hiddenBuckets = (await access.buckets()).filter((bucket) => !hasRight(bucket, userOf(request), 'list'));
    const hiddenFolders = new Set(hiddenBuckets.map(({ name }) => `${name}/`));
    const folderOf = (name: string): string => name.slice(0, name.indexOf('/') + 1);
    const cursorFolder = next === undefined ? '' : folderOf(next);
    const visible = files.filter(({ name }) => !hiddenFolders.has(folderOf(name)));
    return {
      ...(payload as object),
      files: visible,
      ...(hiddenFolders.has(cursorFolder) && { next: `${cursorFolder}\u{10ffff}` }),
    };
  });
}
