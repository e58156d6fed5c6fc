import { defined } from '@grp/core/internal';
import { asDocument } from '@grp/host/internal';
import type { Command, CommandName, GroupInfo, ResultOf, Tracker } from '@grp/tracker';
import type { ListedMember } from '@grp/tracker/internal';

/** The most pages of a member list that one request reads. */
const pagesMax = 1_000;
/** The lists of a policy that can continue on further pages. */
const listNames = ['allow', 'deny', 'bans', 'invited', 'absent', 'unreserved'] as const;

/** Response of `/v1/tracker/policy`. */
export interface PolicyDocument extends GroupInfo {
  readonly schema: string;
  readonly allow?: readonly string[];
  readonly deny?: readonly string[];
  readonly bans?: readonly string[];
  readonly invited?: readonly string[];
  /** The members that have dropped out of the channel because of an outage, and may return. */
  readonly absent?: readonly string[];
  /** The nicks on the `allow` list that anybody can take, because they are not reserved and nobody has used them. */
  readonly unreserved?: readonly string[];
}

/** The handlers of the routes in `trackerApi`. They run commands with the rights of the tracker's administrator. */
export class TrackerRequests {
  readonly tracker: Tracker;

  constructor(tracker: Tracker) {
    this.tracker = tracker;
  }

  /**
   * Runs the tracker command `name`. The response repeats the request's `group` and `nick`, so that it can be
   * understood on its own. Casting `input` is safe, because the route's schema accepts only the command's fields, and
   * the tracker validates them again.
   */
  async execute<Result extends object = object>(name: CommandName, input: object) {
    const { group, nick } = input as { readonly group?: string; readonly nick?: string };
    const response = (await this.tracker.execute({ ...input, do: name } as Command)) as Result;
    return asDocument(`tracker.${name}`, { ...defined({ group, nick }), ...response });
  }

  /**
   * Returns a channel's policy, after applying the changes in `input` if it has any. The tracker returns long lists in
   * pages, which this method joins.
   */
  async policy(input: { readonly group: string }) {
    const { next, ...first } = await this.execute<PolicyDocument & { readonly next?: number }>('policy', input);
    const policy = { ...first };
    for (let after = next; after !== undefined;) {
      const page = (await this.tracker.execute({ do: 'policy', group: input.group, after })) as ResultOf<'policy'>;
      for (const name of listNames) policy[name] = [...(policy[name] ?? []), ...(page[name] ?? [])];
      after = page.next;
    }
    return policy;
  }

  /** Returns the members of a channel from all of the tracker's pages. `number` is the version of the member list. */
  async members(group: string) {
    const members: ListedMember[] = [];
    let page = await this.tracker.execute({ do: 'members', group });
    for (let count = 1; count <= pagesMax; count++) {
      members.push(...(page['members'] as readonly ListedMember[]));
      const { next } = page;
      if (next === undefined) break;
      page = await this.tracker.execute({ do: 'members', group, after: next } as Command);
    }
    return asDocument('tracker.members', { group: String(page['group']), number: Number(page['number']), members });
  }
}
