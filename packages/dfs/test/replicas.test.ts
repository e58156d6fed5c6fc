// Replicas compare results, versions and holders, so a difference would take a healthy server out.
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { commandOf, step } from './random-commands.ts';
import { Log } from './support.ts';

const config = { requestsMax: 16, keepVersions: 2 };

function compared({ meta }: Log): unknown {
  const files = [...meta.state.files.capture(256)];
  return new Set(
    files.flatMap(({ name, versions }) =>
      versions.map(({ version, blob, bytes, sha256, holders = [] }) =>
        [name, version, blob, bytes, sha256, holders.toSorted()].join(),
      ),
    ),
  );
}

test('results, versions and holders do not depend on restores', () => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
      const [plain, other] = [new Log(config), new Log(config)];
      for (const log of [plain, other]) log.join(4);
      for (const one of steps) {
        const command = commandOf(plain, one);
        expect(other.one(command)).toEqual(plain.one(command));
        if (one.isRestored && one.blob < 4) other.meta.restore(other.meta.snapshot());
      }
      expect(compared(other)).toEqual(compared(plain));
    }),
    { numRuns: Number(process.env['GRP_SEEDS'] ?? 30) },
  );
});
