// Feeds swim's datagrams and membership events to the node's recorder, if the node is making a recording. To label a
// datagram, this file reads just enough of the wire format, which is that of HashiCorp's memberlist.
import type { NodeEventBody } from '@grp/host/api';
import { digestOf, type RecordedMark, type RecordedMessage, type Recorder } from '@grp/host/internal';
import type { Network } from '@grp/transport-udp';

/**
 * Wraps `transport` so that each datagram sent or received is recorded.
 * @param isSealed whether datagrams are encrypted with a cluster key. Their type is then recorded only as `sealed`.
 */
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
/** The type of a prefix that holds a checksum of the rest of the datagram. */
const checked = 12;
/** The type of a prefix that holds the cluster's label: one byte for the length, and then the text. */
const label = 244;
const checksumBytes = 4;
/** How many messages of a compound datagram are named. */
const partsMax = 8;

/**
 * Describes a datagram, which can contain several messages. `kind` is the type of the first message, and `label` lists
 * the types of all of them, such as `ping+alive`.
 */
export function describeDatagram(bytes: Uint8Array, isSealed: boolean): Pick<RecordedMessage, 'kind' | 'label'> {
  if (isSealed) return { kind: 'sealed', label: 'sealed' };
  let offset = 0;
  if (bytes[0] === label) offset = 2 + (bytes[1] ?? 0);
  if (bytes[offset] === checked) offset += 1 + checksumBytes;
  const first = bytes[offset];
  if (first !== compound) {
    const name = typeName(first);
    return { kind: name, label: name };
  }
  const parts = compoundParts(bytes, offset + 1);
  return { kind: parts[0] ?? 'compound', label: parts.join('+') || 'compound' };
}

/**
 * Returns the types of the messages in a compound message. From `start`, it has one byte for their number, two bytes
 * (big-endian) for the length of each, and then the messages themselves.
 */
function compoundParts(bytes: Uint8Array, start: number): readonly string[] {
  const count = bytes[start] ?? 0;
  const parts: string[] = [];
  let at = start + 1 + 2 * count;
  for (let index = 0; index < Math.min(count, partsMax); index++) {
    const lengthAt = start + 1 + 2 * index;
    parts.push(typeName(bytes[at]));
    at += ((bytes[lengthAt] ?? 0) << 8) | (bytes[lengthAt + 1] ?? 0);
  }
  return parts;
}

function typeName(byte: number | undefined): string {
  return (byte === undefined ? undefined : names[byte]) ?? 'other';
}

/** The events that are recorded, each with the kind of mark that it gets in the recording. */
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
