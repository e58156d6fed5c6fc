// Declares the JSON routes that `grp dfs restore` calls. routes.ts serves them.
import type { RestoreLookup } from '@grp/dfs/internal';
import { anyText, asDocument, optional, post, whole, type Field } from '@grp/host/api';
import type { NamedVersion } from './repair.ts';
import type { advance } from './restore.ts';

/** The operations behind these routes. routes.ts creates them for each request. */
interface RestoreRequest {
  readonly lookUpNames: (names: readonly string[]) => Promise<RestoreLookup>;
  readonly advance: (backupPosition: number) => ReturnType<typeof advance>;
  readonly findUnreadable: (versions: readonly NamedVersion[]) => Promise<{ readonly unreadable: readonly number[] }>;
}

const namesMax = 1_000;
/** Allows 8 KiB per name, because JSON escaping can turn each byte of a name into six. */
const bodyBytesMax = namesMax * 8_192;

const name = anyText('');
const number = whole('', 0, Number.MAX_SAFE_INTEGER);
const namedVersion = {
  type: 'object',
  properties: { name: name.schema, version: number.schema },
  required: ['name', 'version'],
  additionalProperties: false,
};

/** @param items the JSON Schema of each item */
function listOf<Item>(items: object): Field<readonly Item[]> {
  return { schema: { type: 'array', items, maxItems: namesMax }, help: '', shown: '', isOptional: false };
}

/** The routes `/v1/dfs/restore-…`, except for the streaming uploads. Only operators may use them. */
export const restoreApi = {
  lookup: post('/v1/dfs/restore-lookup', {
    summary: 'For `grp dfs restore`: list the versions of up to 1,000 files',
    args: { names: listOf<string>(name.schema) },
    bodyBytesMax,
    answer: async (dfs: RestoreRequest, { names }) => asDocument('dfs.restore-lookup', await dfs.lookUpNames(names)),
  }),
  position: post('/v1/dfs/restore-position', {
    summary: "For `grp dfs restore`: move the store's position beyond a backup's",
    // `atMs` is ignored. It is accepted because the command sends it for nodes of 0.10.0, which require it.
    args: { position: number, atMs: optional(number) },
    answer: async (dfs: RestoreRequest, { position }) =>
      asDocument('dfs.restore-position', await dfs.advance(position)),
  }),
  verify: post('/v1/dfs/restore-verify', {
    summary: 'For `grp dfs restore`: find the unreadable ones of up to 1,000 versions',
    args: { versions: listOf<NamedVersion>(namedVersion) },
    bodyBytesMax,
    answer: async (dfs: RestoreRequest, { versions }) =>
      asDocument('dfs.restore-verify', await dfs.findUnreadable(versions)),
  }),
};
