// The types of memberlist's messages in decoded form, and the type bytes that identify them on the wire. memberlist is
// HashiCorp's implementation of SWIM. codec.ts encodes the messages, and PROTOCOL.md describes their format.
//
// Probes and gossip travel in datagrams (`Message`). Streams (`StreamMessage`) are mainly for the "push-pull" exchange,
// in which two nodes send each other their member lists.
import type { Address, Keyring } from '@grp/core';
import { checkValue, is } from '@grp/core/internal';

/** The address and the name of a node. */
export interface Endpoint {
  /** An IP address with a port. Host names are not looked up. */
  readonly address: Address;
  /** The node's name, or '' if the sender did not give it. */
  readonly name: string;
}

/** A message in a datagram. Sequence numbers and incarnations are unsigned 32-bit integers. */
export type Message =
  /**
   * Asks the node named `node` for an ack. The ack goes to `source`, or to the sender of the datagram if `source` is
   * undefined.
   */
  | { readonly type: 'ping'; readonly sequence: number; readonly node: string; readonly source: Endpoint | undefined }
  /** Asks the receiver to ping the node named `node` at `target` on behalf of the sender. */
  | {
      readonly type: 'indirect-ping';
      readonly sequence: number;
      readonly target: Address;
      readonly node: string;
      /** Whether the sender wants a nack if the target does not respond. */
      readonly nack: boolean;
      readonly source: Endpoint | undefined;
    }
  /** The response to a ping. The payload may share memory with the datagram, so copy it if you keep it. */
  | { readonly type: 'ack'; readonly sequence: number; readonly payload: Uint8Array }
  | { readonly type: 'nack'; readonly sequence: number }
  | { readonly type: 'suspect'; readonly incarnation: number; readonly node: string; readonly from: string }
  | {
      readonly type: 'alive';
      readonly incarnation: number;
      readonly node: string;
      readonly address: Address;
      /** The application's data about the node, such as Serf's tags. It does not share memory with the datagram. */
      readonly meta: Uint8Array;
      /**
       * Six bytes: the minimum, maximum and current version of the memberlist protocol, and then the same three for the
       * application on top of it (the "delegate"). Empty if the sender did not give them. The bytes do not share memory
       * with the datagram.
       */
      readonly versions: Uint8Array;
    }
  /** `from` declares `node` dead. If the two are equal, the node has left voluntarily. */
  | {
      readonly type: 'dead';
      readonly incarnation: number;
      readonly node: string;
      readonly from: string;
      /** The node's start time in Unix milliseconds, which identifies the run that has ended. Only grp sends this. */
      readonly startedAt?: number | undefined;
    }
  /** The application's own message. The body may share memory with the datagram, so copy it if you keep it. */
  | { readonly type: 'user'; readonly body: Uint8Array };

/** One member in a push-pull exchange. Its byte arrays do not share memory with the received bytes. */
export interface NodeState {
  readonly name: string;
  readonly address: Address;
  readonly meta: Uint8Array;
  readonly incarnation: number;
  readonly state: 'alive' | 'suspect' | 'dead' | 'left';
  /** Six bytes or none, as in an `alive` message. */
  readonly versions: Uint8Array;
}

/** A message on a stream. A stream carries one message in each direction. */
export type StreamMessage =
  | Extract<Message, { readonly type: 'ping' | 'ack' | 'user' }>
  | {
      readonly type: 'push-pull';
      /** Whether the exchange is part of joining the cluster. The response repeats the value of the request. */
      readonly join: boolean;
      readonly nodes: readonly NodeState[];
      /** The state of the application on top of memberlist. Serf puts its own `push-pull` message here. */
      readonly userState: Uint8Array;
      /**
       * A 4-byte hash for each live member that the sender already knows, so that the response can leave these members
       * out. Only grp sends this.
       */
      readonly known?: Uint8Array | undefined;
      /** The seconds since each dead node in `nodes` failed, as 4 bytes each, in order. Only grp sends this. */
      readonly ages?: Uint8Array | undefined;
    }
  | { readonly type: 'error'; readonly message: string };

/** One part of a decoded datagram: a message, or the reason why it was rejected. `bytes` is its encoded size. */
export type Part =
  | { readonly message: Message; readonly malformed: undefined; readonly bytes: number }
  | { readonly message: undefined; readonly malformed: string; readonly bytes: number };

/** How datagrams and streams are encrypted and labelled. All nodes of a cluster must use the same options. */
export interface Wrapping {
  /** The encryption keys. Without them, messages are not encrypted. */
  readonly keyring?: Keyring | undefined;
  /** The name of the cluster, in at most 255 bytes. Messages with a different label are rejected. Default: none. */
  readonly label?: string | undefined;
}

/** The type byte with which each kind of message starts. */
export const messageTypes = {
  ping: 0,
  'indirect-ping': 1,
  ack: 2,
  suspect: 3,
  alive: 4,
  dead: 5,
  'push-pull': 6,
  compound: 7,
  user: 8,
  compress: 9,
  encrypt: 10,
  nack: 11,
  crc: 12,
  error: 13,
  label: 244,
} as const;

/** The names of the message types, indexed by type byte. */
const names: string[] = [];
for (const [name, code] of Object.entries(messageTypes)) names[code] = name;

/** Returns the name of an encoded message's type, for logs and metrics, or 'other' if the type byte is unknown. */
export function typeNameOf(part: Uint8Array): string {
  if (!(part instanceof Uint8Array)) checkValue('typeNameOf', 'the argument', part, is.bytes);
  return names[part[0] as number] ?? 'other';
}
