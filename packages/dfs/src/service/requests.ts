// The inputs and effects of `RequestMachine` (request-machine.ts).
//
// Requests and their results are matched by number. A `ticket` identifies a request, or a command of the master (the
// part of the leader that repairs replicas). `entry` identifies a proposed log entry, and `barrier` a read barrier.
import type { Millis } from '@grp/core';
import type { Command, Result } from '../meta/commands.ts';
import type { MetaReply, MetaRequest } from '../messages.ts';

/** Why a proposal or a read barrier has failed. */
export type LogFailure = 'not-leader' | 'no-quorum' | 'unknown' | 'busy';

/** Requests that only the master can answer, because they need data that is not in the log. */
export type MasterRequest = Extract<
  MetaRequest,
  { readonly kind: 'heartbeat' | 'hold-report' | 'rot-report' | 'repair-status' }
>;

/** The inputs of `RequestMachine`. */
export type RequestInput =
  | {
      readonly type: 'request';
      readonly ticket: number;
      readonly request: MetaRequest;
      /** When the request arrived, in Unix ms. It becomes the time of a new version. */
      readonly wallMs: number;
      /** True if this replica had all committed entries when the request arrived, so that a read needs no barrier. */
      readonly isCurrent?: boolean;
    }
  /** A command that this node's master wants to have proposed. */
  | { readonly type: 'command'; readonly ticket: number; readonly command: Command; readonly expiresAt?: Millis }
  /** The entry is committed and applied. `answer` has the encoded results of its commands. */
  | { readonly type: 'proposed'; readonly entry: number; readonly answer: Uint8Array }
  /** The proposal has failed. Depending on `failure`, the entry may still be committed later. */
  | { readonly type: 'not-proposed'; readonly entry: number; readonly failure: LogFailure }
  /** The read barrier has ended. Unless it failed, this replica has everything that was committed before it started. */
  | { readonly type: 'barrier'; readonly barrier: number; readonly failure: LogFailure | undefined }
  | {
      /** The other fields are those of `ReplicatedLog`. */
      readonly type: 'leadership';
      readonly leading: boolean;
      readonly serving: boolean;
      readonly leader: string | undefined;
    };

/** The effects of `RequestMachine`, which its caller must perform in order. */
export type RequestEffect =
  | { readonly type: 'reply'; readonly ticket: number; readonly reply: MetaReply }
  /** The result of a command of the master. It is undefined if the proposal failed or its outcome is unknown. */
  | { readonly type: 'result'; readonly ticket: number; readonly result: Result | undefined }
  | { readonly type: 'propose'; readonly entry: number; readonly bytes: Uint8Array }
  | { readonly type: 'barrier'; readonly barrier: number }
  /** Passes a request on to the master, which replies to it. */
  | { readonly type: 'master'; readonly ticket: number; readonly request: MasterRequest };
