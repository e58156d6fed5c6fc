// The messages, inputs and effects of the textbook protocols gms1 to gms4, and the toy application that runs on every
// level. That application is the "worker": its state is a colour, which each delivered message changes. The result
// depends on the order of the changes, so workers that deliver different sequences end up with visibly different
// colours.
import { nextColour, type Colour } from '@grp/gms/internal';
import type { GroupView } from '@grp/sim/checkers';

/** The application's message: a request that every worker change its colour. */
export interface ColourChange {
  /** The sender and `count`. For example, `n3-2` is the second change that n3 has sent. */
  readonly id: string;
  readonly sender: string;
  /** The position of this change among its sender's changes, counted from 1. */
  readonly count: number;
  /** The number that is added to the colour, 1 … 255. */
  readonly change: number;
}

/** The state of a worker: its colour, and the number of changes that led to it. */
export interface WorkerState {
  readonly colour: Colour;
  readonly count: number;
  /** For each sender, the `count` of its last applied change. A gms4 leader uses it to detect duplicate requests. */
  readonly bySender: ReadonlyMap<string, number>;
}

/** A worker before the first change. */
export const freshWorker: WorkerState = { colour: [0, 0, 0], count: 0, bySender: new Map() };

/** Returns the worker's state after it has applied a change. */
export function changed({ colour, count, bySender }: WorkerState, message: ColourChange): WorkerState {
  return {
    colour: nextColour(colour, message.change),
    count: count + 1,
    bySender: new Map(bySender).set(message.sender, message.count),
  };
}

/** The members of the group, in the order in which they joined. The first member is the leader. */
export interface LevelView {
  /** Each new view increments this number. It exists for the checkers and the diagram, and no protocol rule uses it. */
  readonly id: number;
  readonly members: readonly string[];
}

/** The messages that members of gms1 to gms4 send to each other. */
export type Wire =
  | { readonly type: 'request'; readonly message: ColourChange }
  | { readonly type: 'join'; readonly node: string }
  | Numbered
  | { readonly type: 'ack'; readonly upTo: number };

/** The messages that a leader multicasts. `number` is a sequence number from gms3 on, and is 0 in gms1 and gms2. */
export type Numbered =
  | { readonly type: 'message'; readonly number: number; readonly message: ColourChange }
  /** `state` is the state of the leader's worker when it created the view. A joining member starts from it. */
  | { readonly type: 'view'; readonly number: number; readonly view: LevelView; readonly state: WorkerState };

/** An input of a member's state machine. `down` is a report from the failure detector. */
export type LevelInput =
  | { readonly type: 'multicast'; readonly message: ColourChange }
  | { readonly type: 'receive'; readonly from: string; readonly wire: Wire }
  | { readonly type: 'down'; readonly member: string }
  | { readonly type: 'join'; readonly contact: string };

/** An event that a member reports to the run, which adds the time and the member's name. */
export type MemberReport =
  | { readonly type: 'send'; readonly message: ColourChange }
  | { readonly type: 'order'; readonly message: ColourChange; readonly view: number }
  | {
      readonly type: 'deliver';
      readonly message: ColourChange;
      readonly view: number;
      readonly sequence?: number;
      readonly worker: WorkerState;
    }
  | { readonly type: 'install'; readonly view: GroupView; readonly sequence?: number }
  /** A joining member has received its initial state. `sequence` is the last sequence number that the state covers. */
  | { readonly type: 'state'; readonly view: number; readonly sequence?: number; readonly worker: WorkerState }
  | { readonly type: 'exclude' };

/** An output of a member's state machine: a message to send, or an event for its application. */
export type LevelEffect =
  | Exclude<MemberReport, { readonly type: 'send' }>
  /** `inMulticast` marks one of the sends that make up a multicast, after which a lesson may crash the leader. */
  | { readonly type: 'send'; readonly to: string; readonly wire: Wire; readonly inMulticast: boolean };

/** Returns a message's label in the diagram. A request to the leader starts with `?`. */
export function labelOf(wire: Wire): string {
  if (wire.type === 'request') return `?${wire.message.id}`;
  if (wire.type === 'message') return wire.message.id;
  if (wire.type === 'view') return `view ${wire.view.id}`;
  return wire.type === 'join' ? `join ${wire.node}` : `ack ${wire.upTo}`;
}
