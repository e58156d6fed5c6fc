// The routes that return versions as the library does, as "manifests". `connectNode` uses them for `stat`, `get` and
// `versions`. Unlike `/v1/dfs/stat` and `/v1/dfs/versions`, they show a version's attributes, so the files of chat rooms
// need all rights here, and the attributes of S3 objects are left out.
import type { Clock } from '@grp/core';
import { assertName, type Manifest } from '@grp/dfs/internal';
import { anyText, asDocument, get, whole } from '@grp/host/api';
import { asked } from '../asked.ts';
import type { DfsPart } from '../dfs-part.ts';
import { bucketNameOf } from '../version-facts.ts';

interface Source {
  readonly part: DfsPart;
  readonly clock: Clock;
}

const name = anyText('name of the file in the store');

export const manifestApi = {
  manifest: get('/v1/dfs/manifest', {
    summary: 'Return one version of a file with its attributes, and the running servers that have it',
    right: 'read',
    args: { name },
    flags: { version: whole('version to return (default: the newest)', 0, Number.MAX_SAFE_INTEGER) },
    async answer({ part, clock }: Source, input, { signal }) {
      assertName(input.name);
      const request = { kind: 'lookup', ...input } as const;
      const { manifest, holders } = await asked(part, { request, kind: 'found', clock, signal });
      const [shown] = await withoutObjectAttributes(part, input.name, [manifest]);
      return asDocument('dfs.manifest', { manifest: shown, holders });
    },
  }),
  manifests: get('/v1/dfs/manifests', {
    summary: 'Return the versions of a file with their attributes, newest first',
    right: 'read',
    args: { name },
    flags: { limit: whole('maximum number of versions (default: 100)', 1, 10_000) },
    async answer({ part, clock }: Source, { limit = 100, ...input }, { signal }) {
      assertName(input.name);
      const request = { kind: 'versions', name: input.name, limit } as const;
      const { versions } = await asked(part, { request, kind: 'versions-listed', clock, signal });
      return asDocument('dfs.manifests', { versions: await withoutObjectAttributes(part, input.name, versions) });
    },
  }),
};

async function withoutObjectAttributes({ access }: DfsPart, file: string, versions: readonly Manifest[]) {
  const hasAttributes = versions.some(({ attributes }) => attributes !== undefined);
  if (!hasAttributes || (await access.bucket(bucketNameOf(file))) === undefined) return versions;
  return versions.map((version) => ({ ...version, attributes: undefined }));
}
