// Checks what the members of one group have sent, delivered and reported. All times are those of the simulated world.

export interface SentMessage {
  readonly text: string;
  readonly at: number;
  isRefused: boolean;
  /** The result of a call of `settled()` right after the message. */
  settled?: 'pending' | 'rejected' | { readonly at: number };
}

export interface MemberHistory {
  readonly name: string;
  readonly sent: SentMessage[];
  readonly delivered: string[];
  /** Own messages that were reported as possibly lost. */
  readonly reported: string[];
  /** When it was notified that it may have missed messages. */
  readonly gapsAt: number[];
  readonly views: { readonly number: number; readonly members: readonly string[]; readonly at: number }[];
  /** The tracker's view at the last time that it lost this member. */
  removedAfter: number;
  /** Views with this member that it got from the tracker after its removal. */
  readonly outdatedViews: number[];
  isCrashed: boolean;
}

/** @param calmAt from this time on, there is no fault */
export function checkOutage(all: readonly MemberHistory[], calmAt: number) {
  const violations = all.flatMap((member) => [
    ...member.outdatedViews.map((number) => `outdated: ${member.name} got the view ${number} after its removal`),
    ...(new Set(member.delivered).size < member.delivered.length ? [`duplicate: at ${member.name}`] : []),
    ...member.sent.flatMap((message) => checkMessage(all, member, message, calmAt) ?? []),
  ]);

  const sent = all.flatMap((member) => member.sent);
  const counts = {
    sent: sent.length,
    refused: sent.filter(({ isRefused }) => isRefused).length,
    reported: all.flatMap(({ reported }) => reported).length,
    gaps: all.flatMap(({ gapsAt }) => gapsAt).length,
  };
  return { violations, counts };
}

function checkMessage(
  all: readonly MemberHistory[],
  sender: MemberHistory,
  { text, at, isRefused, settled }: SentMessage,
  calmAt: number,
): string | undefined {
  const readers = all.filter(({ delivered }) => delivered.includes(text));
  const missing = all.filter((member) => !member.isCrashed && !readers.includes(member));
  if (at >= calmAt && missing.length > 0) return `stuck: ${missing[0]?.name} lacks "${text}", sent after the faults`;
  if (isRefused) return readers.length > 0 ? `refused: "${text}" has arrived at ${readers[0]?.name}` : undefined;

  const isReported = sender.reported.includes(text);
  if (typeof settled === 'object' && (isReported || !readers.includes(sender))) {
    return `settled: resolved for "${text}", which was lost`;
  }
  if (settled === 'pending' && !sender.isCrashed) return `settled: never ends for "${text}"`;
  if (isReported) return undefined;
  if (missing.includes(sender)) return `silent: ${sender.name} has lost its own "${text}"`;

  // A crashed sender reports nothing. Its message counts if it was settled, and a survivor was in that view.
  const view = typeof settled === 'object' ? sender.views.findLast((one) => one.at <= settled.at) : undefined;
  const isWitness = ({ isCrashed, views }: MemberHistory): boolean =>
    !isCrashed && views.some(({ number }) => number === view?.number);
  if (sender.isCrashed && !readers.some(isWitness)) return undefined;

  // A new member gets no earlier messages. An earlier notice of a gap does not excuse this one.
  const unaware = missing.find(({ views, gapsAt }) => (views[0]?.at ?? Infinity) < at && (gapsAt.at(-1) ?? 0) < at);
  return unaware && `silent: ${unaware.name} has missed "${text}", sent at ${Math.round(at)}`;
}
