// The inputs and effects of `SwimMachine` (machine.ts), which does no I/O itself. Its host, normally create-swim.ts,
// turns network traffic and the application's calls into inputs, and performs the effects that the machine returns.
//
// An "exchange" is one request and its reply over a TCP stream. A "ticket" is a number that matches a result to the
// exchange or call that it belongs to, and is chosen by whichever side starts the operation:
//
//   This node asks a peer:     effect `exchange` → input `reply` or `no-reply`
//   A peer asks this node:     input `request`   → effect `answer` or `hang-up`
//   The application joins:     input `join`      → effect `joined`
//   The application queries:   input `ask`       → output `query-result` or `refused`
import type { Address, Millis, StreamEnd } from '@grp/core';
import type { Message, StreamMessage } from '@grp/memberlist-wire';
import type { KeyReport, Member, QueryOptions, QueryResult } from '../api.ts';

/** An input of the machine: something that the network has delivered, or a call of the application. */
export type Input =
  | { readonly type: 'start' }
  /** One datagram, decrypted and decoded; `bytes` is its size without encryption and label. */
  | { readonly type: 'datagram'; readonly from: Address; readonly bytes: number; readonly messages: readonly Message[] }
  /** The reply to an `exchange` effect, or why there is none. */
  | { readonly type: 'reply'; readonly ticket: number; readonly message: StreamMessage }
  | { readonly type: 'no-reply'; readonly ticket: number; readonly reason: StreamEnd | 'malformed' }
  /** A peer has opened a stream and sent a request. The effect `answer` or `hang-up` with this ticket follows. */
  | { readonly type: 'request'; readonly ticket: number; readonly from: Address; readonly message: StreamMessage }
  | {
      readonly type: 'join';
      readonly ticket: number;
      readonly addresses: readonly Address[];
      /** The member is retrying missing seeds by itself, and no call of the application is waiting for the result. */
      readonly isBackground?: boolean;
    }
  /** The join has timed out. Seeds that have not responded yet fail with this reason. */
  | { readonly type: 'end-join'; readonly ticket: number; readonly reason: string }
  | { readonly type: 'leave' }
  /** Replaces this node's encoded tags. */
  | { readonly type: 'set-meta'; readonly meta: Uint8Array }
  /** The application thinks that a member, given by name or id, may have failed. The machine probes it early. */
  | { readonly type: 'hint'; readonly member: string }
  | { readonly type: 'forget'; readonly name: string }
  | { readonly type: 'send-event'; readonly name: string; readonly payload: Uint8Array; readonly coalesce: boolean }
  | { readonly type: 'ask'; readonly ticket: number; readonly name: string; readonly options: QueryOptions }
  /** The application no longer waits for this query. No result follows. */
  | { readonly type: 'cancel-query'; readonly ticket: number }
  /** The application's response to the output `query` with this key. */
  | { readonly type: 'respond'; readonly queryKey: string; readonly payload: Uint8Array }
  | {
      readonly type: 'manage-keys';
      readonly ticket: number;
      readonly action: 'list' | 'install' | 'use' | 'remove';
      /** With `list`, a key makes the query the trial of its removal (serf/keys.ts). */
      readonly key: Uint8Array | undefined;
    }
  /** The response to the output `check-removal`. `objection` says why the key must stay, if it must. */
  | {
      readonly type: 'removal-checked';
      readonly queryKey: string;
      readonly removal: Removal;
      readonly objection: string | undefined;
    };

/** A member's request to remove an encryption key. A trial only asks whether the removal would succeed. */
export interface Removal {
  readonly key: Uint8Array;
  readonly isTrial: boolean;
}

export type MemberEventKind = 'join' | 'alive' | 'suspect' | 'down' | 'leave' | 'update' | 'forget';

/** An effect of the machine. The host performs effects in order. */
export type Effect =
  /** Sends the encoded messages in `parts` as one datagram, with a checksum if `crc` is set. */
  | { readonly type: 'send'; readonly to: Address; readonly parts: readonly Uint8Array[]; readonly crc: boolean }
  /** Opens a stream, writes the message, waits for one response and closes it. */
  | {
      readonly type: 'exchange';
      readonly ticket: number;
      readonly to: Address;
      readonly message: StreamMessage;
      readonly timeoutMs: Millis;
    }
  /** Replies to the `request` with this ticket. */
  | { readonly type: 'answer'; readonly ticket: number; readonly message: StreamMessage }
  /** Closes the stream of the `request` with this ticket without a reply. */
  | { readonly type: 'hang-up'; readonly ticket: number }
  | { readonly type: 'member'; readonly kind: MemberEventKind; readonly member: Member }
  | { readonly type: 'output'; readonly output: SerfOutput }
  | {
      readonly type: 'joined';
      readonly ticket: number;
      readonly contacted: readonly Address[];
      readonly failed: readonly { readonly address: Address; readonly reason: string }[];
    }
  /** This node has finished announcing its leave, and can be stopped. */
  | { readonly type: 'left' }
  /** A member that has been running for longer has this node's name. The host must stop this node. */
  | { readonly type: 'conflict'; readonly address: Address }
  /**
   * A member cannot be reached at its advertised address. If `from` is undefined, the member is this node. Otherwise it
   * joined through this node, and `from` is the host that its connection really came from.
   */
  | {
      readonly type: 'unreached';
      readonly member: { readonly name: string; readonly address: Address };
      readonly from: string | undefined;
    }
  /** A member responds to probes only over TCP, so gossip does not reach it. */
  | { readonly type: 'stream-only'; readonly member: { readonly name: string; readonly address: Address } }
  /** The others can reach this node again. */
  | { readonly type: 'reached' }
  /** A message was dropped. The host counts these by reason. */
  | { readonly type: 'drop'; readonly reason: string };

/** What the Serf layer (serf/layer.ts) reports to the application: user events, queries and their results. */
export type SerfOutput =
  | {
      readonly type: 'user-event';
      readonly name: string;
      readonly payload: Uint8Array;
      readonly time: number;
      /**
       * The sender allows receivers to handle only the last of several events with this name. As in Serf, the flag is
       * lost if the event arrives in an exchange of lists instead of by gossip.
       */
      readonly coalesce: boolean;
    }
  /** A query that the application may answer with the input `respond`. Internal `_serf_…` queries are not reported. */
  | {
      readonly type: 'query';
      readonly queryKey: string;
      readonly name: string;
      readonly payload: Uint8Array;
      readonly from: string;
    }
  /** Asks the driver whether a key may be removed. It responds with the input `removal-checked`. */
  | { readonly type: 'check-removal'; readonly queryKey: string; readonly removal: Removal }
  /** The query with this ticket has ended, because its deadline has come or all selected members have responded. */
  | { readonly type: 'query-result'; readonly ticket: number; readonly result: QueryResult }
  /** Like `query-result`, but for the input `manage-keys`. */
  | { readonly type: 'key-report'; readonly ticket: number; readonly report: KeyReport }
  /** The query was not sent: it is too long (`bytes` when encoded), or too many are open. No result follows. */
  | {
      readonly type: 'refused';
      readonly ticket: number;
      readonly reason: 'query-too-long' | 'busy';
      readonly bytes: number;
    };
