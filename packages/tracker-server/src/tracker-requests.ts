import { defined } from '@grp/core';
import { asDocument } from '@grp/host';
import type { Command, CommandName, GroupInfo, ListedMember, ResultOf, Tracker } from '@grp/tracker';

const pagesMax = 1_000;
const listNames = ['allow', 'deny', 'bans', 'invited', 'absent', 'unreserved'] as const;

export interface PolicyDocument extends GroupInfo {
  readonly schema: string;
  readonly allow?: readonly string[];
  readonly deny?: readonly string[];
  readonly bans?: readonly string[];
  readonly invited?: readonly string[];
  /** Members that are out of the view because of an outage, and may return. */
  readonly absent?: readonly string[];
  /** Allowed nicks that anybody can take while their people are away. */
  readonly unreserved?: readonly string[];
}

/** The requests of the HTTP API to a tracker. Everybody who can use this API is an administrator of the tracker. */
export class TrackerRequests {
  readonly tracker: Tracker;

  constructor(tracker: Tracker) {
    this.tracker = tracker;
  }

  /**
   * The response also contains the values of the command, so that it is complete. The schemas accept only fields of the
   * command, and the tracker checks them again.
   */
  async execute<Result extends object = object>(name: CommandName, input: object) {
    const { group, nick } = input as { readonly group?: string; readonly nick?: string };
    const response = (await this.tracker.execute({ ...input, do: name } as Command)) as Result;
    return asDocument(`tracker.${name}`, { ...defined({ group, nick }), ...response });
  }

  /** Reads or changes a policy. The response has all pages of its lists. */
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

  /** All pages of a list. */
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
