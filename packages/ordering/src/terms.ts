// Members tell each other their list of members and their settings, so that each learns of a difference. Nothing is refused
// because of it: some differences do no harm, and members of release 0.2.0 say nothing.
import type { Address } from '@grp/core';
import { crc32, utf8 } from '@grp/core/wire';
import type { OrderingView } from './api.ts';
import type { MessageOf } from './messages.ts';
import { transmit, type MemberState } from './state.ts';

type Terms = MessageOf<'terms'>;

const orders = ['fifo', 'causal', 'total'] as const;

/** The settings by which a member refuses the messages of another. New ones go to the end. */
const sharedSettings = [
  'payloadBytesMax',
  'windowRoundsMax',
  'windowBytesMax',
  'holdBackRoundsMax',
  'holdBackBytesMax',
  'clockLeapMax',
] as const;

/** Tells these members what this one has for the view. */
export function sendTerms(state: MemberState, view: OrderingView, to: readonly Address[]): void {
  if (to.length > 0) transmit(state, to, termsOf(state, view));
}

/** Reports the first difference in a view, and responds, so that the sender learns of it, too. */
export function onTerms(state: MemberState, from: Address, theirs: Terms): void {
  const view = state.flush.target ?? state.epoch?.view;
  if (view?.number !== theirs.view) return; // the sender repeats them while it waits
  const own = termsOf(state, view);
  const difference = differenceOf(own, theirs, view);
  if (difference === undefined) return;
  if (theirs.isAnswer === 0) transmit(state, [from], { ...own, isAnswer: 1 });
  if (state.disagreedIn === view.number) return;
  state.disagreedIn = view.number;
  state.effects.push({ type: 'disagreement', number: view.number, peer: from, difference });
}

function termsOf({ order, isAble, config }: MemberState, { number, members }: OrderingView): Terms {
  const addresses = members.map(({ address }) => address);
  return {
    type: 'terms',
    view: number,
    isAnswer: 0,
    memberSet: digestOf(addresses.toSorted()),
    memberList: digestOf(addresses),
    order: orders.indexOf(order),
    sequencer: Number(isAble),
    settings: sharedSettings.map((name) => config[name]),
  };
}

/** Tells lists of names apart. */
export function digestOf(names: readonly string[]): number {
  return crc32(utf8(names.join(' '))) >>> 0;
}

function differenceOf(own: Terms, theirs: Terms, { members }: OrderingView): string | undefined {
  const here = `here: ${members.map(({ address }) => address).join(', ')}`;
  if (theirs.memberSet !== own.memberSet) return `has other members (${here})`;
  if (theirs.memberList !== own.memberList) return `lists the members in another order (${here})`;
  const values = [
    ['order', orders[theirs.order], orders[own.order]],
    ['sequencer', theirs.sequencer === 1, own.sequencer === 1],
    ...sharedSettings.map((name, index) => [name, theirs.settings[index], own.settings[index]]),
  ];
  const [name, their, ours] = values.find(([, one, other]) => one !== undefined && one !== other) ?? [];
  return name === undefined ? undefined : `has ${name} ${their} (here: ${ours})`;
}
