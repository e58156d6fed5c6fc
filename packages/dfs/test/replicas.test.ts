// Replicas compare results, versions and holders, so a difference would take a healthy server out.
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Command } from '../src/meta/commands.ts';
import { blobId, joinOf, Log, putOf } from './support.ts';

const config = { requestsMax: 16, keepVersions: 2 };
const step = fc.record({
  kind: fc.nat(10),
  file: fc.nat(2),
  server: fc.nat(3),
  blob: fc.nat(12),
  isRestored: fc.boolean(),
});
type Step = typeof step extends fc.Arbitrary<infer Value> ? Value : never;

function commandOf({ meta: { state }, index }: Log, { kind, file, server, blob: back }: Step): Command {
  const ackOf = (at: number) => {
    const node = `n${(at % 4) + 1}`;
    return { node, incarnation: state.servers.get(node)?.incarnation ?? 0, epoch: state.position };
  };
  const [name, blob, ack] = [`f${file}`, blobId(Math.max(1, index - back)), ackOf(server)];
  const { node, incarnation, epoch } = ack;
  const put = putOf({ name, blob: blobId(index), epoch, acks: [ack, ackOf(server + 1)] });
  const commands: Command[] = [
    put,
    { ...put, attributes: '{}', keep: 1 + file, requestId: `r${back}` },
    { ...put, acks: [], bytes: 2, content: Uint8Array.of(1, 2) },
    { kind: 'remove', name, requestId: `x${index}`, at: 5 },
    { kind: 'add-holders', items: [{ blob, ack }] },
    { kind: 'drop-holder', blob, node, incarnation, onlyExcess: file === 0, asOf: epoch },
    { kind: 'tombstone', blob, holders: [node] },
    { kind: 'deleted', node, incarnation, items: [{ blob, epoch }] },
    { kind: 'purge', name, version: Math.max(1, index - back) },
    { kind: 'down', node, incarnation },
    joinOf(node, `${node}-${file}`),
  ];
  return commands[kind] as Command;
}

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
