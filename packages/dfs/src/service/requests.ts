import type { Command, Result } from '../meta/commands.ts';
import type { MetaReply, MetaRequest } from '../messages.ts';

/** Why a proposal or a read barrier has failed. */
export type LogFailure = 'not-leader' | 'no-quorum' | 'unknown' | 'busy';

/** Requests that only the master responds to, because they need data that is not in the log. */
export type MasterRequest = Extract<
  MetaRequest,
  { readonly kind: 'heartbeat' | 'hold-report' | 'rot-report' | 'repair-status' }
>;

/** The inputs of the machine of requests. */
export type RequestInput =
  | {
      readonly type: 'request';
      readonly ticket: number;
      readonly request: MetaRequest;
      readonly wallMs: number;
      /** When the request arrived, this replica had everything that was committed, so a read needs no barrier. */
      readonly isCurrent?: boolean;
    }
  /** A command of the master on this node. */
  | { readonly type: 'command'; readonly ticket: number; readonly command: Command }
  | { readonly type: 'proposed'; readonly entry: number; readonly answer: Uint8Array }
  | { readonly type: 'not-proposed'; readonly entry: number; readonly failure: LogFailure }
  /** The read barrier has ended: this replica has everything that was committed before it started. */
  | { readonly type: 'barrier'; readonly barrier: number; readonly failure: LogFailure | undefined }
  | {
      /** `standing` is the deprecated name. */
      readonly type: 'leadership' | 'standing';
      readonly leading: boolean;
      readonly serving: boolean;
      readonly leader: string | undefined;
    };

/** The effects that the machine of requests asks for, in order. */
export type RequestEffect =
  | { readonly type: 'reply'; readonly ticket: number; readonly reply: MetaReply }
  /** The result of a command of the master. Undefined: it failed, or the result is unknown. */
  | { readonly type: 'result'; readonly ticket: number; readonly result: Result | undefined }
  | { readonly type: 'propose'; readonly entry: number; readonly bytes: Uint8Array }
  | { readonly type: 'barrier'; readonly barrier: number }
  | { readonly type: 'master'; readonly ticket: number; readonly request: MasterRequest };
