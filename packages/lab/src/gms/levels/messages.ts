import { nextColour, type Colour } from '@grp/gms/portable';
import type { GroupView } from '@grp/sim/checkers';

/** A change of colour, as a worker asks for it. */
export interface ColourChange {
  /** `n3-2`: the second of n3. */
  readonly id: string;
  readonly sender: string;
  /** Among those of its sender, from 1. */
  readonly count: number;
  /** The number that is added to the colour, 1 … 255. */
  readonly change: number;
}

/** The state of a worker: its colour, and the number of changes that led to it. */
export interface WorkerState {
  readonly colour: Colour;
  readonly count: number;
  /** How many of them each sender has sent. */
  readonly bySender: ReadonlyMap<string, number>;
}

/** A worker before the first change. */
export const freshWorker: WorkerState = { colour: [0, 0, 0], count: 0, bySender: new Map() };

/** The worker after one change more. */
export function changed({ colour, count, bySender }: WorkerState, message: ColourChange): WorkerState {
  return {
    colour: nextColour(colour, message.change),
    count: count + 1,
    bySender: new Map(bySender).set(message.sender, message.count),
  };
}

/** Members in the order of joining; the first one leads. */
export interface LevelView {
  /** Counted by the leaders for the checkers; the levels themselves have no such number. */
  readonly id: number;
  readonly members: readonly string[];
}

/** The messages of gms1 to gms4. */
export type Wire =
  | { readonly type: 'request'; readonly message: ColourChange }
  | { readonly type: 'join'; readonly node: string }
  | Numbered
  | { readonly type: 'ack'; readonly upTo: number };

/** The multicasts of a leader. Levels below gms3 leave `number` at 0 and ignore it. */
export type Numbered =
  | { readonly type: 'message'; readonly number: number; readonly message: ColourChange }
  /** `state` is for a joiner: that of the leader's worker when it made the view. */
  | { readonly type: 'view'; readonly number: number; readonly view: LevelView; readonly state: WorkerState };

/** What happens to a member. */
export type LevelInput =
  | { readonly type: 'multicast'; readonly message: ColourChange }
  | { readonly type: 'receive'; readonly from: string; readonly wire: Wire }
  | { readonly type: 'down'; readonly member: string }
  | { readonly type: 'join'; readonly contact: string };

/** An event that a member reports. The run adds the time and the name. */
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
  /** It has received the state of a worker. `sequence`: that of the last message in the state. */
  | { readonly type: 'state'; readonly view: number; readonly sequence?: number; readonly worker: WorkerState }
  | { readonly type: 'exclude' };

/** What a member does: it sends a message, or tells its program something. */
export type LevelEffect =
  | Exclude<MemberReport, { readonly type: 'send' }>
  /** `inMulticast`: one of several, and the leader may be made to crash after it. */
  | { readonly type: 'send'; readonly to: string; readonly wire: Wire; readonly inMulticast: boolean };

/** How a message is called in a trace. */
export function labelOf(wire: Wire): string {
  if (wire.type === 'request') return `?${wire.message.id}`;
  if (wire.type === 'message') return wire.message.id;
  if (wire.type === 'view') return `view ${wire.view.id}`;
  return wire.type === 'join' ? `join ${wire.node}` : `ack ${wire.upTo}`;
}
