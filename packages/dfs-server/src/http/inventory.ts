// `GET /v1/dfs/inventory` lists all versions of all files. The list is a consistent snapshot that includes every
// change committed before the request.
//
// A store can have millions of versions, so the response is streamed as newline-delimited JSON. The first line has the
// totals, and each further line describes one file: `{"name":…,"keep":…,"versions":[…]}`. A client that
// `takesObjects` also gets what it needs to restore S3 data: access keys, buckets and the attributes of objects.
import { Readable } from 'node:stream';
import { setImmediate as turn } from 'node:timers/promises';
import type { Clock } from '@grp/core';
import type { DfsMeta } from '@grp/dfs';
import { versionsPerRecord, ownPrefix } from '@grp/dfs/internal';
import { asDocument, inQuery } from '@grp/host/internal';
import type { FastifyInstance } from 'fastify';
import { readCurrent } from '../asked.ts';
import type { DfsPart } from '../dfs-part.ts';
import { takesObjects } from './file-names.ts';
import { bucketNameOf, factsOf, wholeFactsOf } from '../version-facts.ts';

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

/** Output is collected until it has this many characters, and is then sent as one chunk. */
const flushLength = 65_536;

/**
 * Yields the response in chunks. A file can have 100,000 versions, which arrive in several consecutive records of
 * `files`. Its line therefore stays open until a record with a different name follows.
 * @param hasObjects whether to include the internal files that hold S3 keys and buckets. Other internal files, such as
 * the parts of objects, are always left out.
 */
async function* generateLines(
  head: object,
  files: ReturnType<DfsMeta['state']['files']['capture']>,
  hasObjects: boolean,
  describe: Describe,
): AsyncGenerator<string> {
  let pending = JSON.stringify(head);
  let openName: string | undefined;
  const endLine = (): string => (openName === undefined ? '\n' : ']}\n');

  for (const { name, keep, versions } of files) {
    if (name.startsWith(ownPrefix) && !(hasObjects && /^\/s3\/(?:key|bucket)\//.test(name))) continue;
    pending += name === openName ? ',' : `${endLine()}{"name":${JSON.stringify(name)},"keep":${keep},"versions":[`;
    pending += versions.map((version) => JSON.stringify(describe(name, version))).join(',');
    openName = name;

    if (pending.length < flushLength) continue;
    yield pending;
    pending = '';
    await turn(); // yield to the event loop, which a fast reader would otherwise starve
  }
  yield pending + endLine();
}
