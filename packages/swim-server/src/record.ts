import type { NodeEventBody } from '@grp/host/api';
import { digestOf, type RecordedMark, type RecordedMessage, type Recorder } from '@grp/host/internal';
import type { Network } from '@grp/transport-udp';

/** Records each datagram of swim. With a cluster key, they are encrypted, so only this is recorded. */
export function tapDatagrams(
  transport: Network['transport'],
  recorder: Recorder,
  isSealed: boolean,
): Network['transport'] {
  const described = (payload: Uint8Array) => ({ ...describeDatagram(payload, isSealed), key: digestOf(payload) });
  return {
    self: transport.self,
    maxPayloadBytes: transport.maxPayloadBytes,
    pathPayloadBytes: transport.pathPayloadBytes,
    delivery: transport.delivery,
    send(to, payload) {
      recorder.departure('swim', to, described(payload));
      transport.send(to, payload);
    },
    onReceive: (listener) =>
      transport.onReceive((from, payload) => {
        recorder.arrival('swim', from, described(payload));
        listener(from, payload);
      }),
    onRefused: (listener) => transport.onRefused(listener),
    close: () => transport.close(),
  };
}

/** memberlist's message types, by the first byte of a datagram; `@grp/memberlist-wire` describes the format. */
const names: Readonly<Record<number, string>> = {
  0: 'ping',
  1: 'relay-ping',
  2: 'ack',
  3: 'suspect',
  4: 'alive',
  5: 'dead',
  6: 'push-pull',
  7: 'compound',
  8: 'user',
  9: 'compressed',
  11: 'nack',
  12: 'checked',
  13: 'error',
};
const compound = 7;
const checked = 12;
const label = 244;
const checksumBytes = 4;
const partsMax = 8;

/** Describes a datagram of swim: the first of its messages is its kind, and all of them are its label. */
export function describeDatagram(bytes: Uint8Array, isSealed: boolean): Pick<RecordedMessage, 'kind' | 'label'> {
  if (isSealed) return { kind: 'sealed', label: 'sealed' };
  let offset = 0;
  if (bytes[0] === label) offset = 2 + (bytes[1] ?? 0);
  if (bytes[offset] === checked) offset += 1 + checksumBytes;
  const first = bytes[offset];
  if (first !== compound) {
    const name = memberName(first);
    return { kind: name, label: name };
  }
  const parts = compoundParts(bytes, offset + 1);
  return { kind: parts[0] ?? 'compound', label: parts.join('+') || 'compound' };
}

/** The format is a count, the lengths (two bytes each) and the messages. */
function compoundParts(bytes: Uint8Array, start: number): readonly string[] {
  const count = bytes[start] ?? 0;
  const parts: string[] = [];
  let at = start + 1 + 2 * count;
  for (let index = 0; index < Math.min(count, partsMax); index++) {
    const length = start + 1 + 2 * index;
    parts.push(memberName(bytes[at]));
    at += ((bytes[length] ?? 0) << 8) | (bytes[length + 1] ?? 0);
  }
  return parts;
}

function memberName(byte: number | undefined): string {
  return (byte === undefined ? undefined : names[byte]) ?? 'other';
}

const marks: Readonly<Record<string, RecordedMark>> = {
  join: 'state',
  alive: 'state',
  suspect: 'suspect',
  down: 'suspect',
  leave: 'state',
  fault: 'trouble',
};

/** Records the changes of the member list. */
export function noteMemberEvent(recorder: Recorder, { type, member }: NodeEventBody): void {
  const mark = marks[type];
  const name = (member as { readonly name?: string } | undefined)?.name ?? '';
  if (mark !== undefined) recorder.mark('swim', mark, `${name} ${type}`);
}
