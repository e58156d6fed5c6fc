// Run-time checks for the arguments of the public API, mainly `S3Server` and `Access`. They matter most for buckets,
// because an invalid setting would be stored and would then make later requests to that bucket fail.
import { is, required } from '@grp/core/internal';
import { cannedAcls } from './attributes.ts';

export const isClock = is.objectWith('wallMs');
/** Requires only `find`, because a store that is used just for `Access` or for reading may omit other methods. */
export const isStore = is.objectWith('find');
export const isRight = is.oneOf('read', 'write', 'owner');
export const isRightOrList = is.oneOf('read', 'write', 'owner', 'list');

export const isBucket = is.such(
  'a bucket',
  (value) => typeof (value as { readonly owner?: unknown } | null | undefined)?.owner === 'string',
);

export const isVersion = is.such(
  'a version of a file',
  (value) => typeof (value as { readonly version?: unknown } | null | undefined)?.version === 'number',
);

export const limitChecks = { readOnly: is.boolean, createsBuckets: is.boolean };

const texts = is.listOf(is.string);

export const bucketChecks = {
  name: is.anything,
  owner: is.string,
  createdAt: is.number(),
  versioning: is.oneOf('Enabled', 'Suspended'),
  rights: is.recordOf(is.such(isRight.wanted, (value) => value === undefined || isRight.holds(value))),
  acl: is.oneOf(...cannedAcls),
  ignoresAcls: is.boolean,
  cors: is.listOf(
    is.options({
      id: is.string,
      origins: required(texts),
      methods: required(texts),
      headers: texts,
      exposed: texts,
      seconds: is.number({ min: 0 }),
    }),
  ),
  location: is.string,
  quota: is.number({ min: 0 }),
  restored: is.string,
};
