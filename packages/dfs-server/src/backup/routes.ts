// The requests of `grp dfs backup` and `grp dfs restore`.
import { PassThrough } from 'node:stream';
import { causeText, type Clock, type Logger } from '@grp/core';
import { sharedAbortController } from '@grp/core/compat';
import { dfsError } from '@grp/dfs/portable';
import { asDocument } from '@grp/host';
import { inQuery } from '@grp/host/internal';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { readCurrent } from '../asked.ts';
import type { DfsServerConfig } from '../config.ts';
import type { DfsPart } from '../dfs-part.ts';
import type { Transfers } from '../file-routes.ts';
import { holdInstant } from './instant.ts';
import { findUnreadable, repairVersions, type NamedVersion } from './repair.ts';
import { advance, lookUpNames, storeVersions, type BackupPoint } from './restore.ts';
import { writeBackup } from './save.ts';

interface BackupParts {
  readonly part: DfsPart;
  readonly transfers: Transfers;
  readonly config: DfsServerConfig;
  readonly clock: Clock;
  readonly logger: Logger;
}

const namesMax = 1_000;
/** In JSON, a byte of a name can take six. */
const lookupBytesMax = namesMax * 8_192;

function bodyWith(properties: object) {
  return {
    schema: { body: { type: 'object', properties, required: Object.keys(properties), additionalProperties: false } },
  };
}

/** Aborts when the response has ended, or its client has gone. */
function endOf(reply: FastifyReply): AbortSignal {
  const over = sharedAbortController();
  if (reply.raw.destroyed) over.abort();
  reply.raw.once('close', () => over.abort());
  return over.signal;
}

/** `/v1/dfs/backup` and `/v1/dfs/restore…`, which only operators may use. */
export function backupRoutes(app: FastifyInstance, { part, transfers, config, clock, logger }: BackupParts): void {
  app.get('/v1/dfs/backup', inQuery({}), async (_request, reply) => {
    const signal = endOf(reply);
    const instant = await holdInstant(part, clock, signal);
    if (instant === undefined) {
      const problem = 'some files are only on servers of an older release, which cannot hold them for a backup';
      throw dfsError('DFS_REQUEST_INVALID', { context: { problem }, hint: 'Upgrade them, or use "grp dfs backup".' });
    }

    const body = new PassThrough();
    writeBackup({ part, instant, clock, signal, stallMs: config.backupStallMs }, body).catch((cause: unknown) => {
      if (!signal.aborted) logger.log('warn', 'dfs.backup-failed', { problem: causeText(cause) });
      reply.raw.destroy();
    });
    return reply.header('content-type', 'application/octet-stream').send(body);
  });

  const names = { type: 'array', items: { type: 'string' }, maxItems: namesMax };
  app.post<{ Body: { readonly names: readonly string[] } }>(
    '/v1/dfs/restore-lookup',
    { ...bodyWith({ names }), bodyLimit: lookupBytesMax },
    async ({ body }) =>
      asDocument('dfs.restore-lookup', await readCurrent(part.group, clock, () => lookUpNames(part.meta, body.names))),
  );

  const whole = { type: 'integer', minimum: 0, maximum: Number.MAX_SAFE_INTEGER };
  app.post<{ Body: BackupPoint }>(
    '/v1/dfs/restore-position',
    bodyWith({ position: whole, atMs: whole }),
    async ({ body }) => asDocument('dfs.restore-position', await advance(part, clock, body)),
  );

  const version = bodyWith({ name: { type: 'string' }, version: whole }).schema.body;
  app.post<{ Body: { readonly versions: readonly NamedVersion[] } }>(
    '/v1/dfs/restore-verify',
    { ...bodyWith({ versions: { ...names, items: version } }), bodyLimit: lookupBytesMax },
    async ({ body }, reply) =>
      asDocument('dfs.restore-verify', await findUnreadable({ part, clock, signal: endOf(reply) }, body.versions)),
  );

  app.register(async (scope) => {
    scope.removeAllContentTypeParsers();
    scope.addContentTypeParser('*', (_request, _payload, done) => done(null));
    const streamed = { ...inQuery({}), config: { streams: true } };
    scope.put('/v1/dfs/restore-batch', streamed, async (request, reply) => {
      transfers.begin(request, reply, clock);
      return asDocument(
        'dfs.restore-batch',
        await readBody(request, (body) => storeVersions(part, body, endOf(reply))),
      );
    });
    scope.put('/v1/dfs/restore-replicas', streamed, async (request, reply) => {
      transfers.begin(request, reply, clock);
      const repairing = { part, clock, signal: endOf(reply) };
      return asDocument('dfs.restore-replicas', await readBody(request, (body) => repairVersions(repairing, body)));
    });
  });
}

async function readBody<Result>(
  { raw }: FastifyRequest,
  read: (body: AsyncIterable<Buffer>) => Promise<Result>,
): Promise<Result> {
  const body = raw.iterator({ destroyOnReturn: false }) as AsyncGenerator<Buffer, void>;
  try {
    return await read(body);
  } finally {
    // Drops the rest of the body, so that a client that is still sending receives the error.
    body.return().then(
      () => raw.resume(),
      () => {},
    );
  }
}
