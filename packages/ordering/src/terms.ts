// Detects members that are configured differently. During a view change (flush.ts), members send each other their
// "terms": a summary of the member list and the settings that they use for the new view.
//
// A difference is reported to the application, but does not stop the view change. Some differences are harmless.
import type { Address } from '@grp/core';
import { crc32, utf8 } from '@grp/core/internal';
import type { OrderingView } from './api.ts';
import type { MessageOf } from './messages.ts';
import { transmit, type MemberState } from './state.ts';

type Terms = MessageOf<'terms'>;

/** An order is transmitted as its index in this list. */
const orders = ['fifo', 'causal', 'total'] as const;

/**
 * The settings that can make a member refuse another member's messages. Their values are transmitted in this order, so
 * add new settings at the end.
 */
const sharedSettings = [
  'payloadBytesMax',
  'windowRoundsMax',
  'windowBytesMax',
  'holdBackRoundsMax',
  'holdBackBytesMax',
  'clockLeapMax',
] as const;

/** Sends this member's terms for the view to the given peers. */
export function sendTerms(state: MemberState, view: OrderingView, to: readonly Address[]): void {
  if (to.length > 0) transmit(state, to, termsOf(state, view));
}

/**
 * Compares a peer's terms with this member's. If they differ, replies so that the peer notices too, and reports the
 * difference. Only one difference is reported per view.
 */
export function onTerms(state: MemberState, from: Address, theirs: Terms): void {
  const view = state.flush.target ?? state.epoch?.view;
  // Terms for a different view can be ignored, because the sender repeats them while it waits for this member.
  if (view?.number !== theirs.view) return;
  const own = termsOf(state, view);
  const difference = differenceOf(own, theirs, view);
  if (difference === undefined) return;
  if (theirs.isAnswer === 0) transmit(state, [from], { ...own, isAnswer: 1 });
  if (state.disagreedIn === view.number) return;
  state.disagreedIn = view.number;
  state.effects.push({ type: 'disagreement', number: view.number, peer: from, difference });
}

function termsOf({ order, offersSequencer, config }: MemberState, { number, members }: OrderingView): Terms {
  const addresses = members.map(({ address }) => address);
  return {
    type: 'terms',
    view: number,
    isAnswer: 0,
    memberSet: digestOf(addresses.toSorted()),
    memberList: digestOf(addresses),
    order: orders.indexOf(order),
    sequencer: Number(offersSequencer),
    settings: sharedSettings.map((name) => config[name]),
  };
}

/** Returns a checksum of a list of names, which depends on their order. */
export function digestOf(names: readonly string[]): number {
  return crc32(utf8(names.join(' '))) >>> 0;
}

/** Describes the first difference as the rest of a sentence about the peer. Returns undefined if there is none. */
function differenceOf(own: Terms, theirs: Terms, { members }: OrderingView): string | undefined {
  const here = `here: ${members.map(({ address }) => address).join(', ')}`;
  if (theirs.memberSet !== own.memberSet) return `has other members (${here})`;
  if (theirs.memberList !== own.memberList) return `lists the members in another order (${here})`;
  const values = [
    ['order', orders[theirs.order], orders[own.order]],
    ['sequencer', theirs.sequencer === 1, own.sequencer === 1],
    ...sharedSettings.map((name, index) => [name, theirs.settings[index], own.settings[index]]),
  ];
  // Skip values that the peer has not sent or that are unknown here, since it may run a different release.
  const [name, their, ours] = values.find(([, remote, local]) => remote !== undefined && remote !== local) ?? [];
  return name === undefined ? undefined : `has ${name} ${their} (here: ${ours})`;
}
