import type { Address, Millis, StreamEnd } from '@grp/core';
import type { Message, StreamMessage } from '@grp/memberlist-wire';
import type { KeyReport, Member, QueryOptions, QueryResult } from '../api.ts';

/** An input of the machine. `ticket` identifies an exchange or request; the side that starts it chooses the number. */
export type Input =
  | { readonly type: 'start' }
  /** One datagram, decrypted and decoded; `bytes` is its size without encryption and label. */
  | { readonly type: 'datagram'; readonly from: Address; readonly bytes: number; readonly messages: readonly Message[] }
  /** The reply to an `exchange` effect, or why there is none. */
  | { readonly type: 'reply'; readonly ticket: number; readonly message: StreamMessage }
  | { readonly type: 'no-reply'; readonly ticket: number; readonly reason: StreamEnd | 'malformed' }
  /** Another member has opened a stream with a request. An effect `answer` or `hang-up` with this ticket follows. */
  | { readonly type: 'request'; readonly ticket: number; readonly from: Address; readonly message: StreamMessage }
  | {
      readonly type: 'join';
      readonly ticket: number;
      readonly addresses: readonly Address[];
      /** No call of the application waits for it: the member looks for missing seeds. */
      readonly isBackground?: boolean;
    }
  /** The time for this join is over. Seeds without a response fail with this reason. */
  | { readonly type: 'end-join'; readonly ticket: number; readonly reason: string }
  | { readonly type: 'leave' }
  | { readonly type: 'set-meta'; readonly meta: Uint8Array }
  /** A name or an id. */
  | { readonly type: 'hint'; readonly member: string }
  | { readonly type: 'forget'; readonly name: string }
  | { readonly type: 'send-event'; readonly name: string; readonly payload: Uint8Array; readonly coalesce: boolean }
  | { readonly type: 'ask'; readonly ticket: number; readonly name: string; readonly options: QueryOptions }
  /** The application no longer waits for this query. No result follows. */
  | { readonly type: 'cancel-query'; readonly ticket: number }
  | { readonly type: 'respond'; readonly queryKey: string; readonly payload: Uint8Array }
  | {
      readonly type: 'manage-keys';
      readonly ticket: number;
      readonly action: 'list' | 'install' | 'use' | 'remove';
      readonly key: Uint8Array | undefined;
    };

export type MemberEventKind = 'join' | 'alive' | 'suspect' | 'down' | 'leave' | 'update' | 'forget';

/** An effect of the machine. The host performs effects in order. */
export type Effect =
  /** The parts fit into one datagram. */
  | { readonly type: 'send'; readonly to: Address; readonly parts: readonly Uint8Array[]; readonly crc: boolean }
  /** Opens a stream, writes the message, waits for one response and closes it. */
  | {
      readonly type: 'exchange';
      readonly ticket: number;
      readonly to: Address;
      readonly message: StreamMessage;
      readonly timeoutMs: Millis;
    }
  | { readonly type: 'answer'; readonly ticket: number; readonly message: StreamMessage }
  | { readonly type: 'hang-up'; readonly ticket: number }
  | { readonly type: 'member'; readonly kind: MemberEventKind; readonly member: Member }
  | { readonly type: 'output'; readonly output: SerfOutput }
  | {
      readonly type: 'joined';
      readonly ticket: number;
      readonly contacted: readonly Address[];
      readonly failed: readonly { readonly address: Address; readonly reason: string }[];
    }
  | { readonly type: 'left' }
  /** A running member that started earlier has this node's name. The machine sends nothing more. */
  | { readonly type: 'conflict'; readonly address: Address }
  /**
   * The others cannot reach a running member at its advertised address: this node, or a member that joined through it
   * from the host `from`.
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
  /** A message of a peer was dropped. */
  | { readonly type: 'drop'; readonly reason: string };

/** User events and queries, for the application. */
export type SerfOutput =
  | {
      readonly type: 'user-event';
      readonly name: string;
      readonly payload: Uint8Array;
      readonly time: number;
      /** The sender allows that of several events of this name only the last is handled. Lost in a push-pull, as in Serf. */
      readonly coalesce: boolean;
    }
  /**
   * A query that this node should respond to: `respond(queryKey, payload)` does. Internal `_serf_…` queries never show.
   */
  | {
      readonly type: 'query';
      readonly queryKey: string;
      readonly name: string;
      readonly payload: Uint8Array;
      readonly from: string;
    }
  /** The query asked with `ticket` is over: its deadline has come, or everyone who could respond has. */
  | { readonly type: 'query-result'; readonly ticket: number; readonly result: QueryResult }
  /** The same for the key request made with `ticket`. */
  | { readonly type: 'key-report'; readonly ticket: number; readonly report: KeyReport }
  /** Nothing was asked: the query takes `bytes` bytes encoded, or too many are open. No result follows. */
  | {
      readonly type: 'refused';
      readonly ticket: number;
      readonly reason: 'query-too-long' | 'busy';
      readonly bytes: number;
    };
