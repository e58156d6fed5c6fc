import { defineErrors } from '@grp/core';

export const messengerError = defineErrors({
  MESSENGER_NOT_JOINED: {
    kind: 'not-found',
    message: 'You are not in $group.',
    hint: 'Join it first: `!j $group`.',
  },
  MESSENGER_JOINED: { kind: 'conflict', message: 'You are already in $group.' },
  MESSENGER_TEXT_EMPTY: { kind: 'usage', message: 'The message is empty.' },
  MESSENGER_TEXT_TOO_LONG: {
    kind: 'usage',
    message: 'The message has $bytes bytes; at most $max are allowed.',
    hint: 'Send it as several messages, or raise the setting textBytesMax of all members.',
  },
  MESSENGER_MUTED: {
    kind: 'denied',
    message: '$group is moderated, and you are not allowed to send.',
    hint: 'Ask one of its moderators for the role `voice`.',
  },
  MESSENGER_BUSY: {
    kind: 'failure',
    message: 'Too many messages to $group wait to be sent.',
    hint: 'Wait until the other members have received some of them. The setting heldBytesMax limits them.',
  },
  MESSENGER_TRACKER_UNKNOWN: {
    kind: 'unreachable',
    message: 'The tracker $tracker cannot be found: $problem',
    hint: 'Give its address as host:port, as `grp node start --role tracker` prints it.',
  },
  MESSENGER_KEY_NEEDED: {
    kind: 'usage',
    message: 'Anybody who reaches the tracker at $tracker could read and write in your channels.',
    hint: 'Create a key with "grp keygen channel.key", give it to all members, and pass --key-file on the command line (in a program, the option keyFile). Do not use the cluster key. On a network that you trust, pass --insecure (insecure: true).',
  },
  MESSENGER_CLUSTER_KEY: {
    kind: 'usage',
    message: "The messenger's key is the key of the tracker's cluster, which would give every member all rights there.",
    hint: 'Create another key for the channel with "grp keygen channel.key".',
  },
  MESSENGER_OTHER_KEY: {
    kind: 'denied',
    message: 'The members of $group use another encryption key, or none.',
    hint: 'Ask them for their key, or choose another name for your channel.',
  },
  MESSENGER_CODEC_BINARY: {
    kind: 'usage',
    message: 'The codec does not return text in UTF-8.',
    hint: 'Messages of a messenger are text that people can read: use `jsonCodec`, or a codec that writes text.',
  },
  MESSENGER_STOPPED: { kind: 'failure', message: 'The messenger has been stopped.' },
});

const reasonsMax = 64;

/**
 * Counts rejected frames and messages by reason, for `MessengerMetrics.refused`. Once it has `reasonsMax` different
 * reasons, it ignores new ones.
 */
export class Refusals {
  readonly #counts = new Map<string, number>();

  count(reason: string, times = 1): void {
    if (!this.#counts.has(reason) && this.#counts.size >= reasonsMax) return;
    this.#counts.set(reason, (this.#counts.get(reason) ?? 0) + times);
  }

  toJSON(): Readonly<Record<string, number>> {
    return Object.fromEntries([...this.#counts].toSorted(([a], [b]) => (a < b ? -1 : 1)));
  }
}
