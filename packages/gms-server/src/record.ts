// Feeds the multicast group's messages and events to the node's recorder, if the node is making a recording.
import type { Address } from '@grp/core';
import { describeMessage, type Links } from '@grp/gms/internal';
import type { NodeEventBody } from '@grp/host/api';
import { digestOf, type RecordedMessage, type Recorder } from '@grp/host/internal';

/**
 * Wraps `links` so that each message sent or received is recorded. This happens above the link layer, so
 * retransmissions do not appear. The `key` is a hash of the message, which matches a departure with its arrival.
 */
export function tapLinks(links: Links, recorder: Recorder): Links {
  const described = (message: Uint8Array): RecordedMessage => {
    const { kind, label } = describeMessage(message) ?? { kind: 'other', label: 'other' };
    return { kind, label, key: digestOf(message) };
  };
  return {
    self: links.self,
    maxPayloadBytes: links.maxPayloadBytes,
    frameBytes: links.frameBytes,
    delivery: links.delivery,
    send(to: Address, message: Uint8Array) {
      const isTaken = links.send(to, message);
      if (isTaken) recorder.departure('gms', to, described(message));
      return isTaken;
    },
    flush: () => links.flush?.(),
    onReceive: (listener) =>
      links.onReceive((from, message) => {
        recorder.arrival('gms', from, described(message));
        listener(from, message);
      }),
    onReset: (listener) => links.onReset(listener),
    onWritable: (listener) => links.onWritable(listener),
    onTrouble: (listener) => links.onTrouble(listener),
    track: (peer) => links.track?.(peer),
    resetIfStalled: (peer) => links.resetIfStalled?.(peer),
    progress: (peer) => links.progress?.(peer),
    forget: (peer) => links.forget(peer),
    close: () => links.close(),
  };
}

/** Records a delivery, a new view, an exclusion or the loss of the majority. Ignores other events. */
export function noteGroupEvent(recorder: Recorder, { type, sequence, sender, view, reason }: NodeEventBody): void {
  if (type === 'message') {
    recorder.mark('gms', 'deliver', `${String(sequence)} of ${String(sender).split('#')[0] ?? ''}`);
  } else if (type === 'view') {
    recorder.mark('gms', 'view', `view ${(view as { readonly id: number }).id}`);
  } else if (type === 'excluded' || (type === 'blocked' && reason === 'minority')) {
    // The reason matters, because every normal view change also blocks the group for a moment.
    recorder.mark('gms', 'trouble', type);
  }
}

/** Keeps the log lines that would duplicate the events of `noteGroupEvent` out of the recording. */
export function skipGroupLog({ logMarks }: Recorder): void {
  for (const event of ['gms.view', 'gms.joined', 'gms.blocked', 'gms.excluded']) logMarks.set(event, 'none');
}
