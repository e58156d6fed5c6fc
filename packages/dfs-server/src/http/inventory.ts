import { Readable } from 'node:stream';
import { setImmediate as turn } from 'node:timers/promises';
import type { Clock } from '@grp/core';
import type { DfsMeta } from '@grp/dfs';
import { versionsPerRecord } from '@grp/dfs/internal';
import { ownPrefix } from '@grp/dfs/protocol';
import { asDocument } from '@grp/host';
import { inQuery } from '@grp/host/internal';
import type { FastifyInstance } from 'fastify';
import { readCurrent } from '../asked.ts';
import type { DfsPart } from '../dfs-part.ts';
import { takesObjects } from './file-routes.ts';
import { bucketNameOf, factsOf, wholeFactsOf } from '../version-facts.ts';

/**
 * `GET /v1/dfs/inventory`: all versions of all files at one moment after the request. The response is one document and
 * then one line for each file, so it is never in memory as a whole.
 */
export function inventoryRoute(app: FastifyInstance, { group, meta, access }: DfsPart, clock: Clock): void {
  const options = { ...inQuery({}), config: { summary: 'List all versions of all files' } };
  app.get('/v1/dfs/inventory', options, async (request, reply) => {
    const { files, count, ...totals } = await readCurrent(group, clock, () => {
      const { state } = meta;
      return {
        files: state.files.capture(versionsPerRecord),
        count: state.files.size,
        position: state.position,
        bytes: state.bytes,
      };
    });
    const hasObjects = takesObjects(request);
    const buckets = new Map((hasObjects ? await access.buckets() : []).map((bucket) => [bucket.name, bucket]));
    const describe: Describe = (name, version) =>
      hasObjects ? wholeFactsOf(version, buckets.get(bucketNameOf(name)), meta) : factsOf(version);
    const head = asDocument('dfs.inventory', { ...totals, files: count, at: new Date().toISOString() });
    reply.header('content-type', 'application/x-ndjson');
    return reply.send(Readable.from(generateLines(head, files, hasObjects, describe), { objectMode: false }));
  });
}

type Describe = (name: string, version: Parameters<typeof factsOf>[0]) => object;

const flushLength = 65_536;

/**
 * A file can have 100,000 versions, which come in several records. So its line stays open until the next name.
 * @param hasObjects also what S3 clients need: keys, buckets, and the attributes of objects
 */
async function* generateLines(
  head: object,
  files: ReturnType<DfsMeta['state']['files']['capture']>,
  hasObjects: boolean,
  describe: Describe,
): AsyncGenerator<string> {
  let held = JSON.stringify(head);
  let openName: string | undefined;
  const endLine = (): string => (openName === undefined ? '\n' : ']}\n');

  for (const { name, keep, versions } of files) {
    if (name.startsWith(ownPrefix) && !(hasObjects && /^\/s3\/(?:key|bucket)\//.test(name))) continue;
    held += name === openName ? ',' : `${endLine()}{"name":${JSON.stringify(name)},"keep":${keep},"versions":[`;
    held += versions.map((version) => JSON.stringify(describe(name, version))).join(',');
    openName = name;

    if (held.length < flushLength) continue;
    yield held;
    held = '';
    await turn(); // a fast reader would keep the node busy
  }
  yield held + endLine();
}
