// What a program must give to the server and to `Access`. A wrong record would be stored, and fail each later request.
import { is, required, secret } from '@grp/core/edge';
import { cannedAcls } from './attributes.ts';

export const isClock = is.objectWith('wallMs');
/** A store for `Access` alone, or one that is only read, needs fewer functions than `ObjectStore` has. */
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

/** A misspelt limit would give a key all rights, so it is refused. */
export const limitChecks = { readOnly: secret(is.boolean), createsBuckets: secret(is.boolean) };

const texts = is.listOf(is.string);

export const bucketChecks = {
  name: is.anything,
  owner: is.string,
  createdAt: is.number(),
  versioning: is.oneOf('Enabled', 'Suspended'),
  rights: is.recordOf(is.such(isRight.wanted, (value) => value === undefined || isRight.holds(value))),
  acl: is.oneOf(...cannedAcls),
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
