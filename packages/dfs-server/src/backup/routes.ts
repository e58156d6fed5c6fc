// Serves the HTTP routes behind `grp dfs backup` and `grp dfs restore`. A backup is a single download: instant.ts
// captures the store at one point in time, and save.ts streams it. A restore is a series of requests, which restore.ts
// and repair.ts handle.
import { PassThrough } from 'node:stream';
import type { Clock, Logger } from '@grp/core';
import { causeText, sharedAbortController } from '@grp/core/internal';
import type { HttpReply } from '@grp/host';
import { asDocument, inQuery, servePerRequest } from '@grp/host/internal';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { readCurrent } from '../asked.ts';
import type { DfsServerConfig } from '../config.ts';
import type { DfsPart } from '../dfs-part.ts';
import type { Transfers } from '../http/transfers.ts';
import { restoreApi } from './api.ts';
import { holdInstant } from './instant.ts';
import { findUnreadable, repairVersions } from './repair.ts';
import { advance, lookUpNames, storeVersions } from './restore.ts';
import { writeBackup } from './save.ts';

interface BackupParts {
  readonly part: DfsPart;
  readonly transfers: Transfers;
  readonly config: DfsServerConfig;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Returns a signal that aborts when the response has ended or the client has disconnected. */
function endOf(reply: HttpReply): AbortSignal {
  const over = sharedAbortController();
  if (reply.raw.destroyed) over.abort();
  reply.raw.once('close', () => over.abort());
  return over.signal;
}

/** Registers `/v1/dfs/backup` and `/v1/dfs/restore-…`, which only operators may use. */
export function backupRoutes(app: FastifyInstance, { part, transfers, config, clock, logger }: BackupParts): void {
  const download = { ...inQuery({}), config: { summary: 'Download a backup of all files at one instant' } };
  app.get('/v1/dfs/backup', download, async (_request, reply) => {
    const signal = endOf(reply);
    const instant = await holdInstant(part, clock, signal);
    const body = new PassThrough();
    writeBackup({ part, instant, clock, signal, stallMs: config.backupStallMs }, body).catch((cause: unknown) => {
      if (!signal.aborted) logger.log('warn', 'dfs.backup-failed', { problem: causeText(cause) });
      reply.raw.destroy();
    });
    return reply.header('content-type', 'application/octet-stream').send(body);
  });

  servePerRequest(app, restoreApi, (_request, reply) => ({
    lookUpNames: (names) => readCurrent(part.group, clock, () => lookUpNames(part.meta, names)),
    advance: (position) => advance(part, clock, position),
    findUnreadable: (versions) => findUnreadable({ part, clock, signal: endOf(reply) }, versions),
  }));

  // The uploads read their bodies as streams, so they get their own scope in which Fastify parses no body.
  app.register(async (scope) => {
    scope.removeAllContentTypeParsers();
    scope.addContentTypeParser('*', (_request, _payload, done) => done(null));
    const upload = (summary: string) => ({ ...inQuery({}), config: { summary, streams: true } });
    const batch = upload('For `grp dfs restore`: store versions with their old numbers');
    scope.put('/v1/dfs/restore-batch', batch, async (request, reply) => {
      transfers.begin(request, reply, clock);
      return asDocument(
        'dfs.restore-batch',
        await readBody(request, (body) => storeVersions(part, body, endOf(reply))),
      );
    });
    const replicas = upload('For `grp dfs restore`: store replicas of existing versions');
    scope.put('/v1/dfs/restore-replicas', replicas, async (request, reply) => {
      transfers.begin(request, reply, clock);
      const repairing = { part, clock, signal: endOf(reply) };
      return asDocument('dfs.restore-replicas', await readBody(request, (body) => repairVersions(repairing, body)));
    });
  });
}

/** Passes the request's body to `read`, and keeps the connection open even if `read` stops early. */
async function readBody<Result>(
  { raw }: FastifyRequest,
  read: (body: AsyncIterable<Buffer>) => Promise<Result>,
): Promise<Result> {
  const body = raw.iterator({ destroyOnReturn: false }) as AsyncGenerator<Buffer, void>;
  try {
    return await read(body);
  } finally {
    // Discard the rest of the body, so that a client that is still sending can receive the error response.
    body.return().then(
      () => raw.resume(),
      () => {},
    );
  }
}
