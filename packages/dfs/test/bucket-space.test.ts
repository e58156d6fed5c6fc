import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { DfsMeta } from '../src/meta/meta.ts';
import type { MetaState } from '../src/meta/state.ts';
import { Log } from './support.ts';

const nodes = ['n1', 'n2'];
const buckets = ['a', 'b'];

/** Visits all files. */
function counted({ files }: MetaState, bucket: string) {
  const space = { objects: 0, bytes: 0, olderBytes: 0, uploadBytes: 0 };
  const all = [...files.values()];
  for (const { name, versions } of all) {
    const lengths = versions.map(({ parts, bytes }) => parts?.bytes ?? bytes);
    const newest = versions.at(-1);
    if (name.startsWith(`${bucket}/`)) {
      space.objects += newest?.blob === undefined ? 0 : 1;
      space.bytes += lengths.pop() ?? 0;
      for (const length of lengths) space.olderBytes += length;
    }
    if (name.startsWith(`/s3/upload/${bucket}/`)) {
      for (const part of all.filter((one) => one.name.startsWith(newest?.parts?.prefix ?? '-'))) {
        for (const { bytes } of part.versions) space.uploadBytes += bytes;
      }
    }
  }
  return space;
}

test('the sums of a bucket follow all changes of its objects and uploads, and survive a snapshot', () => {
  const steps = fc.array(fc.tuple(fc.nat(8), fc.constantFrom(...buckets), fc.nat(1)), { minLength: 30, maxLength: 60 });
  const property = fc.property(steps, (given) => {
    const log = new Log();
    log.join(3);
    const { state } = log.meta;
    for (const [at, [kind, bucket, key]] of given.entries()) {
      const [blob, name] = [at + 1, `${bucket}/x/${key}`];
      const upload = `/s3/upload/${name}\0id`;
      const prefix = state.newest(upload)?.parts?.prefix ?? `/s3/part/${blob}/`;
      const remove = (file: string, erase?: number) =>
        log.one({ kind: 'remove', name: file, requestId: `x${blob}`, at: 1, erase });
      const putPart = () => log.put(`${prefix}${blob % 3}`, blob, nodes, { bytes: blob, keep: 1, partsOf: upload });
      const changes = [
        () => log.put(name, blob, nodes, { bytes: blob, keep: 1 + 2 * key }),
        () => remove(name),
        () => remove(name, key === 0 ? 0 : state.newest(name)?.version),
        () => log.one({ kind: 'purge', name, version: state.newest(name)?.version ?? 0 }),
        () => log.put(upload, blob, nodes, { bytes: 0, keep: 1, parts: { prefix, bytes: 0 } }),
        putPart,
        putPart,
        () => remove(upload, 0),
        () => log.put(name, blob, nodes, { partsOf: upload, parts: { prefix, bytes: state.bytesIn(prefix) } }),
      ];
      changes[kind]?.();
      expect(state.spaceOf(bucket)).toEqual(counted(state, bucket));
    }

    const restored = new DfsMeta();
    restored.restore(log.meta.snapshot());
    for (const bucket of buckets) expect(restored.state.spaceOf(bucket)).toEqual(counted(state, bucket));
  });
  fc.assert(property, { numRuns: 30 });
});
