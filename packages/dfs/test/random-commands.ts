// Commands on few files and servers, so that they meet each other.
import * as fc from 'fast-check';
import type { Command } from '../src/meta/commands.ts';
import { blobId, joinOf, putOf, type Log } from './support.ts';

export const step = fc.record({
  kind: fc.nat(14),
  file: fc.nat(2),
  server: fc.nat(3),
  blob: fc.nat(12),
  isRestored: fc.boolean(),
});
type Step = typeof step extends fc.Arbitrary<infer Value> ? Value : never;

export function commandOf(
  { meta: { state }, index }: Pick<Log, 'meta' | 'index'>,
  { kind, file, server, blob: back }: Step,
): Command {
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
    { kind: 'set-replicas', replicas: 1 + server, blobs: [blob, blobId(index - 1)] },
    { kind: 'advance', position: index + back },
    { ...put, restoredVersion: Math.max(1, epoch + 3 - back) },
    { kind: 'remove', name, requestId: `x${index}`, at: 5, restoredVersion: Math.max(1, epoch + 3 - back) },
  ];
  return commands[kind] as Command;
}
