// The two checkers that are specific to the ordered multicast of `@grp/ordering`. run.ts uses them beside the general
// checkers of group communication. A "view" is a numbered list of members, and a member is "excluded" if the group
// moves on to a view without it while its process still runs.
import type { Checker } from '@grp/sim';
import type { GroupEvent } from '@grp/sim/checkers';
import { Findings } from '@grp/sim/internal';

/**
 * Checks that no message is lost silently. Unless its sender crashes or leaves, the sender must either report the
 * message as possibly lost, or deliver it. In the second case, every member that installed the view of that delivery
 * must deliver it too, unless the member crashes, leaves or learns of its exclusion during that view.
 */
export function deliveredOrReported(reported: ReadonlySet<string>): Checker<GroupEvent> {
  const findings = new Findings('delivered or reported');
  /**
   * For each message: its sender (`node`), the members that have delivered it (`readers`), and the members that must
   * deliver it (`owed`). `owed` is a set from `stayers` and not a copy, so it follows later changes of that set.
   */
  const sent = new Map<
    string,
    { readonly node: string; readonly readers: Set<string>; owed?: Set<string> | undefined }
  >();
  /** For each view, the members that installed it and did not crash, leave or get excluded during it. */
  const stayers = new Map<number, Set<string>>();
  /** For each member, the set in `stayers` that belongs to its current view. */
  const current = new Map<string, Set<string>>();
  /** The members that have crashed or left. */
  const gone = new Set<string>();

  const observe = (event: GroupEvent): void => {
    if (event.type === 'send') sent.set(event.message, { node: event.node, readers: new Set() });
    else if (event.type === 'install') {
      const members = (stayers.get(event.view.id) ?? new Set<string>()).add(event.node);
      stayers.set(event.view.id, members);
      current.set(event.node, members);
    } else if (event.type === 'deliver') {
      const message = sent.get(event.message);
      message?.readers.add(event.node);
      if (message?.node === event.node) message.owed = current.get(event.node);
    } else if (event.type === 'exclude' || event.type === 'crash' || event.type === 'leave') {
      current.get(event.node)?.delete(event.node);
      if (event.type !== 'exclude') gone.add(event.node);
    }
  };
  return findings.checker(observe, () => {
    // If the sender never delivered the message, `owed` is unset, and the sender itself is reported.
    for (const [message, { node, readers, owed = [node] }] of sent) {
      if (gone.has(node) || reported.has(message)) continue;
      const missedBy = [...owed].filter((member) => !readers.has(member));
      if (missedBy.length > 0) {
        findings.add(`${message} never reached ${missedBy.join(', ')}, and was not reported.`, { node });
      }
    }
  });
}

/**
 * Checks that no member skips a view that another member has installed, even if that other member crashed right
 * afterwards. The rule applies to the members of that view, except those that are new or were excluded in between.
 */
export function uniformViews(): Checker<GroupEvent> {
  const findings = new Findings('uniform views');
  /** For each view, the first member that installed it (`node`), and its list of members. */
  const installed = new Map<number, { readonly node: string; readonly members: readonly string[] }>();
  /** Each member's last installed view. A member that is new or was excluded has no entry, and is not checked. */
  const lastViewOf = new Map<string, number>();
  return findings.checker((event) => {
    if (event.type === 'exclude') lastViewOf.delete(event.node);
    if (event.type !== 'install') return;
    const { node } = event;
    const { id, members } = event.view;
    const before = lastViewOf.get(node);
    for (const [skipped, { node: other, members: theirs }] of before === undefined ? [] : installed) {
      if (skipped <= (before ?? 0) || skipped >= id || !theirs.includes(node)) continue;
      findings.add(`${node} went from view ${before} to ${id} past ${skipped}, which ${other} installed.`, event);
    }
    lastViewOf.set(node, id);
    if (!installed.has(id)) installed.set(id, { node, members });
  });
}
