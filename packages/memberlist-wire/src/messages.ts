import type { Address, Keyring } from '@grp/core';
import { checkValue, is } from '@grp/core/edge';

/** The address and the name of a node. */
export interface Endpoint {
  /** IP literal and port; names are never looked up here. */
  readonly address: Address;
  /** '' if the sender did not give it. */
  readonly name: string;
}

/** One part of a datagram. Sequences and incarnations are 0 … 2³²−1. */
export type Message =
  /** `source` undefined: respond to the sender of the datagram. */
  | { readonly type: 'ping'; readonly sequence: number; readonly node: string; readonly source: Endpoint | undefined }
  | {
      readonly type: 'indirect-ping';
      readonly sequence: number;
      readonly target: Address;
      readonly node: string;
      /** The requester also wants a response after a failure. */
      readonly nack: boolean;
      readonly source: Endpoint | undefined;
    }
  /** The payload may share memory with the datagram. */
  | { readonly type: 'ack'; readonly sequence: number; readonly payload: Uint8Array }
  | { readonly type: 'nack'; readonly sequence: number }
  | { readonly type: 'suspect'; readonly incarnation: number; readonly node: string; readonly from: string }
  | {
      readonly type: 'alive';
      readonly incarnation: number;
      readonly node: string;
      readonly address: Address;
      /** It does not share memory with the datagram, so it can be kept. */
      readonly meta: Uint8Array;
      /**
       * Six bytes, or none if the sender did not give them: the minimum, maximum and current version of the protocol,
       * then of the delegate. It can be kept, too.
       */
      readonly versions: Uint8Array;
    }
  /** If `from` equals `node`, the node has left. */
  | {
      readonly type: 'dead';
      readonly incarnation: number;
      readonly node: string;
      readonly from: string;
      /** Only from grp members: which start of the node has ended, in Unix milliseconds. */
      readonly startedAt?: number | undefined;
    }
  /** The body may share memory with the datagram. */
  | { readonly type: 'user'; readonly body: Uint8Array };

/** One member in a push-pull exchange. Its bytes can be kept. */
export interface NodeState {
  readonly name: string;
  readonly address: Address;
  readonly meta: Uint8Array;
  readonly incarnation: number;
  readonly state: 'alive' | 'suspect' | 'dead' | 'left';
  /** Six bytes, or none: see `alive`. */
  readonly versions: Uint8Array;
}

/** A message on a stream. Each side sends one. */
export type StreamMessage =
  | Extract<Message, { readonly type: 'ping' | 'ack' | 'user' }>
  | {
      readonly type: 'push-pull';
      /** The exchange is a join. The response has the same value. */
      readonly join: boolean;
      readonly nodes: readonly NodeState[];
      /** The state of the protocol above. Serf puts its own `push-pull` message here. */
      readonly userState: Uint8Array;
      /**
       * Only between grp members: the hashes of the live members that the sender knows, 4 bytes each. The response contains
       * only other members.
       */
      readonly known?: Uint8Array | undefined;
      /** Only from grp members: for each dead node in order, the seconds since its failure, 4 bytes each. */
      readonly ages?: Uint8Array | undefined;
    }
  | { readonly type: 'error'; readonly message: string };

/** A part of an opened datagram: a message, or the reason why it was refused. */
export type Part =
  | { readonly message: Message; readonly malformed: undefined; readonly bytes: number }
  | { readonly message: undefined; readonly malformed: string; readonly bytes: number };

/** Encryption and label of datagrams and streams. They must be the same for all nodes of a cluster. */
export interface Wrapping {
  /** The keys. Undefined: no encryption. */
  readonly keyring?: Keyring | undefined;
  /** The name of the cluster, 1 … 255 bytes. Undefined or '': none. */
  readonly label?: string | undefined;
}

/** The type byte before every body. */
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

/** By type byte. */
const names: string[] = [];
for (const [name, code] of Object.entries(messageTypes)) names[code] = name;

/** The type of an encoded message, for people and for metrics. */
export function typeNameOf(part: Uint8Array): string {
  if (!(part instanceof Uint8Array)) checkValue('typeNameOf', 'the argument', part, is.bytes);
  return names[part[0] as number] ?? 'other';
}
