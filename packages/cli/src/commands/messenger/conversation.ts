// The logic of a chat session in `grp messenger`, independent of where lines come from and how output is displayed.
// run.ts supplies both.
//
// Each input line is either a text, which is sent to the current group, or a command such as `!j tea` (see
// `commandTable`). A `Conversation` executes it with the `Messenger`, or with a request to the tracker, the server that
// keeps each group's members, roles and topic. The results, and the messenger's own events, become `Output` values for
// a `Screen`.
//
// The user interface calls a group a "channel". A group's "view" is its current list of members, and its "key" is the
// password for joining it. Its "order" says how messages are delivered: `fifo` keeps the order of each sender, and
// `total` gives everybody the same order, which the oldest member decides. In `isis`, all members take part in
// deciding that order, and the messenger reports it as `total` with the flag `isis`.
//
// A text should neither get lost silently nor reach the wrong group. Texts that were not sent, or may not have been
// delivered, are therefore quoted back to the user and counted as "unsaid". And if a switch to another group fails, the
// texts that were already queued behind it do not go to the previous group (see `#intendedGroup`).
import { setTimeout as sleep } from 'node:timers/promises';
import type {
  ChatMessage,
  GroupState,
  GroupView,
  JoinOptions,
  MessengerEvent,
  MessengerMetrics,
  PeerInfo,
  Messenger,
  StopOptions,
} from '@grp/messenger';
import { foldName, type GroupInfo, type ListedMember } from '@grp/tracker/internal';
import { GrpError, type Address, type NodeId, type WaitOptions } from '@grp/core';
import { tryParseAddress, isLoopback } from '@grp/core/internal';
import { usageError } from '../../frame/errors.ts';
import type { Entry } from '../../frame/line-editor.ts';

/** Something to show to the user. A `Screen` formats it as text or as a line of JSON. */
export type Output =
  | ChatMessage
  | Extract<MessengerEvent, { type: 'view' }>
  /**
   * Any other event. `code` identifies it for programs, and `text` describes it for people. `line` quotes one of the
   * user's texts that was not sent or may not have been delivered.
   */
  | {
      readonly type: 'notice';
      readonly code: string;
      readonly group?: string;
      readonly text: string;
      readonly line?: string;
    }
  | {
      readonly type: 'groups';
      readonly groups: readonly (GroupInfo & { readonly isJoined: boolean; readonly unread: number })[];
    }
  | { readonly type: 'members'; readonly group: string; readonly members: readonly ListedMember[] }
  | { readonly type: 'peers'; readonly group: string; readonly state: GroupState; readonly peers: readonly PeerInfo[] }
  | {
      readonly type: 'order';
      readonly group: string;
      readonly ordering: GroupView['ordering'];
      readonly isis?: boolean;
      /** The nick of each other member, by its id. */
      readonly nicks: Readonly<Record<string, string>>;
    }
  | ({ readonly type: 'metrics' } & MessengerMetrics)
  | { readonly type: 'log'; readonly group: string; readonly messages: readonly ChatMessage[] }
  | {
      readonly type: 'help';
      readonly commands: readonly { readonly command: string; readonly takes: string; readonly does: string }[];
    }
  | {
      readonly type: 'error';
      readonly error: { readonly code: string; readonly message: string; readonly hint?: string };
    };

/** Where a conversation's output goes. run.ts has implementations for a terminal, plain text and JSON. */
export interface Screen {
  show(output: Output): void;
  /** Redraws the prompt. Called whenever the state that the prompt shows may have changed. */
  refresh?(): void;
}

const roles = ['owner', 'moderator', 'voice', 'member'] as const;
/** How long to wait before retrying a message that the messenger has refused because its send queue was full. */
const busyRetryMs = 2;
/** `!lm` fetches at most this many pages of a member list from the tracker. */
const membersPagesMax = 10;
/** The timeout for a request to the tracker if the command can also succeed without the response. */
const trackerTimeoutMs = 2_000;
/** How long to wait for the user's last messages to be acknowledged before leaving a group or quitting. */
export const drainMs = 2_000;

interface ConversationOptions {
  readonly messenger: Messenger;
  readonly screen: Screen;
  /** The message order of groups that the user creates. If undefined, they get `fifo`. */
  readonly order: JoinOptions['order'];
  /** Events that the messenger emitted before the conversation existed. `begin` shows them. */
  readonly early?: readonly MessengerEvent[] | undefined;
  /** The groups that `begin` joins. The first becomes the current group. */
  readonly groups: readonly string[];
  /** The password for joining `groups`. */
  readonly key?: string | undefined;
  /** Before `!e` leaves a group, it waits up to this long for each further acknowledgement (default `drainMs`). */
  readonly progressMs?: number | undefined;
  /** Parses a line (default `parseLine`). */
  readonly parse?: ((line: string) => ParsedLine) | undefined;
}

export class Conversation {
  /**
   * The group to which texts are sent. Only the user's commands change it. If the user is kicked out of this group,
   * further texts are refused instead of going to some other group.
   */
  current: string | undefined;
  /** Set by `!q`. The caller should then stop passing lines, and close the messenger with these options. */
  quit: StopOptions | undefined;
  /** How many texts were not sent or may not have been delivered. */
  unsaidCount = 0;
  /**
   * The group that a failed `!j` or `!w` tried to switch to. Texts that were typed ahead or come from a pipe were
   * written for that group, so they are addressed to it (and normally refused) instead of going to `current`. It is
   * cleared by a successful switch, by `!e` for that group, and by a line that the user types after seeing the error.
   */
  #intendedGroup: string | undefined;
  readonly #options: ConversationOptions;
  /** The ignored nicks, normalized with `foldName`. */
  readonly #ignored = new Set<string>();

  constructor(options: ConversationOptions) {
    this.#options = options;
    options.messenger.on((event) => {
      const output = outputOf(event);
      if (output !== undefined) this.#show(output);
      // A `trouble` event reports a problem. Its `messages` are the user's texts that may not have been delivered.
      if (event.type === 'trouble') {
        for (const line of event.messages ?? []) this.#reportUnsaid('possibly-not-delivered', line, event.group);
      }
      options.screen.refresh?.();
    });
  }

  /**
   * Shows the welcome message. If there are no groups to join at the start, also lists the available groups.
   * @throws GrpError TRACKER_*
   */
  async greet(): Promise<void> {
    const { messenger, groups } = this.#options;
    const first = groups.length === 0 ? '!j NAME joins or creates a channel, and ' : '';
    this.#note('welcome', `Hello, ${messenger.nick}. ${first}!h lists the commands.`);
    if (groups.length === 0) await this.#commands.groups();
  }

  /** Shows the early events, and joins the initial groups. @throws GrpError TRACKER_*, MESSENGER_* */
  async begin(): Promise<void> {
    const { groups, early = [] } = this.#options;
    for (const output of early.map(outputOf)) if (output !== undefined) this.#show(output);
    for (const group of groups) await this.#join(group, this.#options.key);
    if (groups[0] !== undefined) this.#switchTo(groups[0]);
  }

  /**
   * Executes one line. A `GrpError` is shown on the screen instead of being thrown.
   * @param entry how the line was entered on a terminal, or undefined for a line from a pipe
   */
  async line(text: string, entry?: Entry): Promise<void> {
    const parsed = this.#options.parse?.(text) ?? parseLine(text, entry);
    // A line is "ahead" if it was entered before the previous line had finished. Otherwise the user has seen any error.
    if (entry?.isAhead === false) this.#intendedGroup = undefined;
    try {
      await this.#execute(parsed);
    } catch (cause) {
      if (!(cause instanceof GrpError)) throw cause;
      this.#show({ type: 'error', error: cause.toJSON() });
      if (parsed.type === 'text') this.drop(parsed.text);
      else if (parsed.type === 'command' && (parsed.name === 'join' || parsed.name === 'write')) {
        [this.#intendedGroup] = parsed.words;
      }
    }
    this.#options.screen.refresh?.();
  }

  /** Tells the user that a line was not sent, and adds it to `unsaidCount`. Ignores blank lines. */
  drop(line: string): void {
    if (line.trim() !== '') this.#reportUnsaid('not-sent', line);
  }

  #reportUnsaid(code: 'not-sent' | 'possibly-not-delivered', line: string, group = ''): void {
    this.unsaidCount++;
    this.#show({ ...notice(code, group, `${code.replaceAll('-', ' ')}: ${line}`), line });
  }

  /** Counts the user's texts that not every member has acknowledged yet, in the group `only` or in all groups. */
  unsettledCount(only?: string): number {
    const { messenger } = this.#options;
    const states = messenger.groups().filter(({ group }) => group === (only ?? group));
    return states.reduce((sum, { group }) => sum + messenger.group(group).unsettled, 0);
  }

  /**
   * Waits until all of the user's texts are acknowledged, in the group `only` or in all groups. Gives up when the
   * number of unacknowledged texts has not changed for `progressMs`.
   */
  async settled(progressMs: number, only?: string): Promise<void> {
    let [count, since] = [this.unsettledCount(only), performance.now()];
    while (count > 0 && performance.now() - since < progressMs) {
      await sleep(10);
      const left = this.unsettledCount(only);
      if (left !== count) [count, since] = [left, performance.now()];
    }
  }

  async #execute(parsed: ParsedLine): Promise<void> {
    if (parsed.type === 'nothing') return;
    if (parsed.type === 'unknown') {
      const what = `There is no command !${parsed.word.slice(0, 40)}.`;
      const near = parsed.nearest && `Did you mean !${commandTable[parsed.nearest].short}?`;
      throw usageError(what, near ?? 'See them with !h.');
    }
    if (parsed.type === 'text') await this.#send(parsed.text);
    else await this.#commands[parsed.name](...parsed.words);
  }

  /** Sends a text. While the send queue is full, it retries, which applies backpressure to the input. */
  async #send(text: string): Promise<void> {
    for (;;) {
      try {
        return this.#options.messenger.send(this.#group(this.#intendedGroup), text);
      } catch (cause) {
        if (!(cause instanceof GrpError) || cause.code !== 'MESSENGER_BUSY') throw cause;
        await sleep(busyRetryMs);
      }
    }
  }

  /** The handler of each command in `commandTable`. Its arguments are the words that follow the command's name. */
  readonly #commands: Readonly<Record<CommandName, (first?: string, ...others: readonly string[]) => unknown>> = {
    help: () =>
      this.#show({
        type: 'help',
        commands: Object.values(commandTable).map(({ short, ...rest }) => ({ command: `!${short}`, ...rest })),
      }),
    groups: async () => {
      const { messenger } = this.#options;
      if (this.current !== undefined) this.#markRead(this.current);
      const joined = new Map(messenger.groups().map((state) => [state.group, state]));
      // The tracker responds in pages. Each page's `next` is passed as `after` to get the following page.
      const ask = async (wait: WaitOptions): Promise<readonly GroupInfo[]> => {
        const infos = [];
        let after: string | undefined;
        do {
          const page = await this.#tracker.request('groups', after === undefined ? {} : { after }, wait);
          infos.push(...page.groups);
          after = page.next;
        } while (after !== undefined);
        return infos;
      };
      // `groups()` and `group()` of the tracker client send no request, and know only the groups that we are in.
      const known = this.#tracker.groups().map(({ info, view }) => ({ ...info, members: view.members.length }));
      const infos = await this.#askOrFallBack(
        ask,
        known.length === 0 ? undefined : known,
        'these are only your own channels',
      );
      const groups = infos.map((info) => ({
        ...info,
        isJoined: joined.has(info.group),
        unread: joined.get(info.group)?.unread ?? 0,
      }));
      this.#show({ type: 'groups', groups });
    },
    members: async (word) => {
      const group = this.#group(word);
      const ask = async (wait: WaitOptions): Promise<readonly ListedMember[]> => {
        const members = [];
        let after: NodeId | undefined;
        for (let page = 0; page === 0 || (after !== undefined && page < membersPagesMax); page++) {
          const response = await this.#tracker.request(
            'members',
            { group, ...(after !== undefined && { after }) },
            wait,
          );
          members.push(...response.members);
          after = response.next;
        }
        return members;
      };
      const known = this.#tracker.group(group)?.view.members;
      const listed = await this.#askOrFallBack(ask, known, 'this is your own list');
      // A member on the tracker's host may have registered a loopback address, which is useless on other hosts. Show
      // the address at which our messenger reaches that member instead.
      const peers = this.#tracker.group(group) === undefined ? [] : this.#options.messenger.group(group).peers;
      const members = listed.map((member) => {
        const peer = isLoopback(tryParseAddress(member.address ?? '')?.host ?? '')
          ? peers.find(({ id }) => id === member.id)
          : undefined;
        return peer === undefined ? member : { ...member, address: peer.address as Address };
      });
      this.#show({ type: 'members', group, members });
    },
    join: async (group, key) => {
      await this.#join(requireArgument(group, 'join'), key);
      this.#switchTo(requireArgument(group, 'join'));
      const { info, view } = this.#tracker.group(requireArgument(group, 'join')) ?? {};
      // A user who types `!j green tea` may not expect to create the group `green` with the password `tea`. Point that
      // out if the user is the only member.
      if (key !== undefined && info?.access === 'key' && view?.members.length === 1) {
        this.#note(
          'locked',
          'others need a key to join: the second word after !j is the key, not part of the name',
          info.group,
        );
      }
    },
    write: (group) => this.#switchTo(requireArgument(group, 'write')),
    exit: async (group, ...reason) => {
      const { messenger } = this.#options;
      const target = this.#group(group);
      if (target === this.#intendedGroup) this.#intendedGroup = undefined;
      // If the user has already been removed from the current group, all that remains is to switch away from it.
      if (target === this.current && this.#tracker.group(target) === undefined) return this.#switchToAnotherGroup();

      const name = messenger.group(target).state.group;
      await this.settled(this.#options.progressMs ?? drainMs, name);
      // Don't wait for the tracker's response if we are not connected to it.
      const timeoutMs = this.#tracker.state === 'ready' ? trackerTimeoutMs : 0;
      await messenger
        .leave(name, reason.length === 0 ? undefined : reason.join(' '), { timeoutMs })
        .catch((cause: unknown) => {
          // An unreachable tracker is not an error here, because the client tells it once it is back.
          if (!isUnreachable(cause)) throw cause;
        });
      this.#note('you-left', 'you have left', name);
      if (name === this.current) this.#switchToAnotherGroup();
    },
    quit: (...words) => {
      const groups = this.#options.messenger.groups();
      // The user may type `!q tea` in order to leave only that group, which is what `!e` does. Refuse if quitting would
      // also leave other groups. Otherwise quit, but don't announce the group's name as the reason.
      const [word = ''] = words;
      const named = words.length === 1 ? this.#tracker.group(word)?.info.group : undefined;
      if (named !== undefined && groups.length > 1) {
        throw usageError('!q leaves all your channels.', `To leave only this one: !e ${named}. To end: !q.`);
      }
      this.quit = { reason: named === undefined ? words.join(' ') : '' };
    },
    statistics: () => this.#show({ type: 'metrics', ...this.#options.messenger.metrics() }),
    ignore: (nick) => {
      const ignored = this.#ignored;
      if (nick === undefined) {
        return this.#note(
          'ignored',
          ignored.size === 0 ? 'you ignore nobody' : `you ignore ${[...ignored].join(', ')}`,
        );
      }
      // The command toggles: a nick that was ignored is shown again.
      const isIgnored = !ignored.delete(foldName(nick));
      if (isIgnored) ignored.add(foldName(nick));
      this.#options.messenger.ignore(nick, isIgnored);
      this.#note('ignored', isIgnored ? `you do not see ${nick} any more` : `you see ${nick} again`);
    },
    away: async (...words) => {
      await this.#tracker.request('away', words.length === 0 ? {} : { text: words.join(' ') });
      this.#note('away', words.length === 0 ? 'you are back' : 'you are away');
    },
    peers: (word) => {
      const { state, peers } = this.#options.messenger.group(this.#group(word));
      this.#show({ type: 'peers', group: state.group, state, peers });
    },
    order: (word) => {
      const { state, peers, ordering } = this.#options.messenger.group(this.#group(word));
      const nicks = Object.fromEntries(peers.map(({ id, nick }) => [id, nick]));
      this.#show({ type: 'order', group: state.group, ordering, nicks, ...(state.isis === true && { isis: true }) });
    },
    log: (word = '20') => {
      const { state, history } = this.#options.messenger.group(this.#group());
      const count = Math.max(1, Number.parseInt(word, 10) || 20);
      this.#show({ type: 'log', group: state.group, messages: history.slice(-count) });
    },
    topic: async (...words) => {
      const group = this.#group();
      const isRead = words.length === 0;
      const { topic } = await this.#tracker.request(
        'topic',
        isRead ? { group } : { group, text: words.join(' ').replace(/^-$/, '') },
      );
      if (isRead) this.#note('topic', topicText(topic), group);
    },
    role: async (word, wanted) => {
      const group = this.#group();
      const nick = requireArgument(word, 'role');
      const role = roles.find((one) => one === wanted) ?? throwMissingArgument('role');
      await this.#tracker.request('role', { group, nick, role });
      this.#note('role', `${nick} is ${role} now`, group);
    },
    invite: async (word) => {
      const group = this.#group();
      const nick = requireArgument(word, 'invite');
      const { isHere } = await this.#tracker.request('invite', { group, nick });
      this.#note('invited', isHere ? `${nick} has been told` : `${nick} may join when it comes`, group);
    },
    uninvite: async (word) => {
      const [group, nick] = [this.#group(), requireArgument(word, 'uninvite')];
      await this.#tracker.request('uninvite', { group, nick });
      this.#note('uninvited', `${nick} is no longer invited`, group);
    },
    kick: (nick, ...reason) => this.#tracker.request('kick', this.#removalRequest('kick', nick, reason)),
    ban: async (word, ...reason) => {
      const removal = this.#removalRequest('ban', word, reason);
      const { host, others } = await this.#tracker.request('ban', removal);
      const parts = [
        `${removal.nick} is banned`,
        ...(host === undefined ? [] : [`so is everybody else at ${host}, except moderators`]),
        ...(others === undefined ? [] : [`also removed: ${others.join(', ')}`]),
        `!ub ${removal.nick} lifts the ban`,
      ];
      this.#note('banned', parts.join('; '), removal.group);
    },
    unban: async (nick) => {
      const group = this.#group();
      if (nick !== undefined) {
        await this.#tracker.request('unban', { group, nick });
        return this.#note('unbanned', `${nick} is no longer banned`, group);
      }
      let page = await this.#tracker.request('policy', { group });
      if (page.bans === undefined) return this.#note('bans', 'only moderators see the bans', group);
      const bans = [...page.bans];
      // The policy's lists are paged together, and `next` is the index at which the next page starts. If it is greater
      // than the number of bans fetched so far, the bans have ended and only other lists continue.
      while (page.next === bans.length) {
        page = await this.#tracker.request('policy', { group, after: page.next });
        bans.push(...(page.bans ?? []));
      }
      this.#note('bans', bans.length === 0 ? 'nobody is banned' : `banned: ${bans.join(', ')}`, group);
    },
  };

  get #tracker(): Messenger['tracker'] {
    return this.#options.messenger.tracker;
  }

  #removalRequest(name: 'kick' | 'ban', word: string | undefined, reason: readonly string[]) {
    return {
      group: this.#group(),
      nick: requireArgument(word, name),
      ...(reason.length > 0 && { reason: reason.join(' ') }),
    };
  }

  /**
   * Returns the result of `ask`, which queries the tracker. If the tracker is unreachable, returns `known`, this
   * member's local knowledge, and shows a notice that ends with `what`. If `known` is undefined, there is no fallback,
   * so the request gets its normal timeout and its errors are thrown.
   */
  async #askOrFallBack<Result>(
    ask: (wait: WaitOptions) => Promise<Result>,
    known: Result | undefined,
    what: string,
  ): Promise<Result> {
    if (known === undefined) return ask({});
    try {
      if (this.#tracker.state === 'ready') return await ask({ timeoutMs: trackerTimeoutMs });
    } catch (cause) {
      if (!isUnreachable(cause)) throw cause;
    }
    this.#note('own-list', `the tracker does not respond; ${what}`);
    return known;
  }

  /** Joins or creates a group, and shows its order and topic. An existing group keeps the order that it has. */
  async #join(group: string, key: string | undefined): Promise<void> {
    const { messenger, order: wanted } = this.#options;
    const { topic, group: name, ...state } = await messenger.join(group, { order: wanted, key });
    const order = state.isis === true ? 'isis' : state.order;
    const other = wanted === undefined || order === wanted ? '' : `, not ${wanted}: the channel has its order already`;
    this.#note('you-joined', `you are in; order ${order}${other}${topic === '' ? '' : `; the topic: ${topic}`}`, name);
  }

  /** Makes `group` the current group. Throws if the user is not a member of it. */
  #switchTo(group: string): void {
    // The user has seen the messages that arrived in the previous group while it was current.
    if (this.current !== undefined) this.#markRead(this.current);
    this.current = this.#options.messenger.group(group).state.group;
    this.#intendedGroup = undefined;
    this.#markRead(this.current);
  }

  /** Makes any other of the user's groups the current group, or none if there is no other. */
  #switchToAnotherGroup(): void {
    this.current = this.#options.messenger.groups().find(({ group }) => group !== this.current)?.group;
  }

  /**
   * Returns the group that the user has named, or else the current group.
   * @throws GrpError CLI_USAGE if there is neither
   */
  #group(word?: string): string {
    const group = word ?? this.current;
    if (group !== undefined) return group;
    const hint = 'Join one: !j NAME. See all: !g.';
    throw usageError('You are in no channel.', hint);
  }

  #markRead(group: string): void {
    if (this.#options.messenger.groups().some((state) => state.group === group)) {
      this.#options.messenger.group(group).markRead();
    }
  }

  /** Shows a notice. An empty `group` means that it concerns no particular group. */
  #note(code: string, text: string, group = ''): void {
    this.#show(notice(code, group, text));
  }

  #show(output: Output): void {
    this.#options.screen.show(output);
  }
}

function isUnreachable(cause: unknown): boolean {
  return cause instanceof GrpError && cause.kind === 'unreachable';
}

/** @throws GrpError CLI_USAGE */
function requireArgument(word: string | undefined, name: CommandName): string {
  return word ?? throwMissingArgument(name);
}

function throwMissingArgument(name: CommandName): never {
  const { short, takes } = commandTable[name];
  throw usageError('Something is missing.', `Write: !${short} ${takes}`);
}

/** Describes each reason for which another member can leave a group. The text follows that member's nick. */
const reasons: Readonly<Record<string, string>> = {
  leave: 'left',
  quit: 'has quit',
  lost: 'was lost',
  kick: 'was removed',
  ban: 'was banned',
  // Another client has proved that it owns the nick, and has taken it over.
  reclaimed: 'was replaced by its owner',
  // The other members have agreed to remove it, without the tracker.
  agreed: 'does not respond; the others continue without it',
};

/** The same reasons, worded for when the user is the member who was removed. */
const ownReasons: typeof reasons = {
  leave: 'you have left',
  quit: 'you have quit',
  lost: 'your connection was lost',
  kick: 'you were removed',
  ban: 'you were banned',
  reclaimed: 'the owner of your nick has taken it back',
  agreed: 'the others could not reach you',
};

/** The function that converts each type of messenger event to an output. Other events are not shown. */
const outputs: {
  readonly [Type in MessengerEvent['type']]?: (
    event: Extract<MessengerEvent, { readonly type: Type }>,
  ) => Output | undefined;
} = {
  message: (event) => event,
  view: (event) => event,
  joined: ({ group, nick, isBack }) => notice('joined', group, `${nick} ${isBack ? 'is back' : 'has joined'}`),
  left: ({ group, nick, reason, text }) => notice('left', group, `${nick} ${departureText(reason, text)}`),
  topic({ group, by, text }) {
    // `by` is empty if the topic changed while we were disconnected from the tracker.
    if (by === '') return notice('topic', group, topicText(text));
    return notice('topic', group, text === '' ? `${by} has removed the topic` : `${by} sets the topic: ${text}`);
  },
  policy({ group, info: { access, moderated, keyChanges } }) {
    const key = access === 'key' && keyChanges !== undefined ? ` (changes of the key: ${keyChanges})` : '';
    return notice('policy', group, `the policy is now ${access}${moderated ? ', moderated' : ''}${key}`);
  },
  invite: ({ group, by }) => notice('invite', group, `${by} invites you: !j ${group}`),
  removed: ({ group, reason, text }) =>
    notice('removed', group, `you are no longer in the channel: ${departureText(reason, text, ownReasons)}`),
  status({ group, status }) {
    const text = 'blocked: the tracker does not respond, and only a minority of the channel does';
    return status === 'blocked' ? notice('blocked', group, text) : undefined;
  },
  // Show a notice only when a member's messages start to be relayed by the tracker. A member that becomes unreachable
  // needs none: while the tracker is lost, the prompt counts the reachable members, and a member that does not come
  // back is removed from the group, which causes a `left` notice.
  path: ({ group, nick, path }) =>
    path === 'relay' ? notice('path', group, `${nick} can be reached only through the tracker`) : undefined,
  // The tracker's message of the day.
  motd: ({ text }) => notice('motd', '', text),
  tracker({ state, reason }) {
    const why = reason === '' ? '' : ` (${reason})`;
    const isLost = state === 'lost';
    const text = isLost
      ? `does not respond${why}; only members that you reach directly get your messages`
      : `is back${why}`;
    return notice(`tracker-${state}`, '', `the tracker ${text}`);
  },
  trouble: ({ code, group, text }) => notice(code, group, text),
};

/** Converts an event of the messenger to an output. Returns undefined if the event is not shown. */
export function outputOf(event: MessengerEvent): Output | undefined {
  return (outputs[event.type] as ((event: MessengerEvent) => Output | undefined) | undefined)?.(event);
}

function notice(code: string, group: string, text: string): Extract<Output, { type: 'notice' }> {
  return { type: 'notice', code, ...(group !== '' && { group }), text };
}

function topicText(topic: string): string {
  return topic === '' ? 'there is no topic' : `the topic: ${topic}`;
}

function departureText(reason: string, text: string, texts = reasons): string {
  const said = texts[reason] ?? reason;
  return text === '' ? said : `${said} (${text})`;
}

/**
 * A parsed line: a text to send, a blank line, a command with its arguments, or an unknown command. `nearest` is a
 * command whose name starts with the unknown word.
 */
type ParsedLine =
  | { readonly type: 'text'; readonly text: string }
  | { readonly type: 'nothing' }
  | { readonly type: 'command'; readonly name: CommandName; readonly words: readonly string[] }
  | { readonly type: 'unknown'; readonly word: string; readonly nearest: CommandName | undefined };

/** All commands by their long name, each with its abbreviation, its arguments and its description for `!h`. */
export const commandTable = {
  groups: { short: 'g', takes: '', does: 'channels (groups) of this tracker' },
  members: { short: 'lm', takes: '[CHANNEL]', does: 'members of a channel' },
  join: { short: 'j', takes: 'CHANNEL [KEY]', does: 'join a channel, or create it' },
  write: { short: 'w', takes: 'CHANNEL', does: 'write to another of your channels' },
  exit: { short: 'e', takes: '[CHANNEL] [REASON…]', does: 'leave a channel' },
  quit: { short: 'q', takes: '[REASON…]', does: 'leave all channels and end' },
  help: { short: 'h', takes: '', does: 'this list' },
  peers: { short: 'p', takes: '[CHANNEL]', does: 'how you reach the others: directly or through the tracker' },
  order: { short: 'o', takes: '[CHANNEL]', does: 'the order of messages: numbers, and what waits' },
  statistics: { short: 's', takes: '', does: 'what was sent, received, how fast' },
  topic: { short: 't', takes: '[TEXT…]', does: 'read or set the topic; - removes it' },
  away: { short: 'a', takes: '[TEXT…]', does: 'be away, or back' },
  ignore: { short: 'i', takes: '[NICK]', does: 'do not show somebody, or show again' },
  log: { short: 'l', takes: '[COUNT]', does: 'the last messages again' },
  invite: { short: 'n', takes: 'NICK', does: 'invite somebody' },
  uninvite: { short: 'un', takes: 'NICK', does: 'take back an invitation' },
  kick: { short: 'k', takes: 'NICK [REASON…]', does: 'put somebody out' },
  ban: { short: 'b', takes: 'NICK [REASON…]', does: 'put somebody out permanently' },
  unban: { short: 'ub', takes: '[NICK]', does: 'lift a ban, or list the bans' },
  role: { short: 'r', takes: 'NICK owner|moderator|voice|member', does: 'give somebody a role' },
} as const;

type CommandName = keyof typeof commandTable;

const commandNames = Object.keys(commandTable) as CommandName[];
/** Finds a command by its long name, its abbreviation, or one of the aliases that are added below. */
const byWord = new Map<string, CommandName>(
  commandNames.flatMap((name) => [
    [name, name],
    [commandTable[name].short, name],
  ]),
);
byWord.set('part', 'exit').set('nick-ignore', 'ignore').set('list', 'groups').set('stats', 'statistics');

/** Which prefixes start a command in piped input: both `!` and `/` (`all`), only `!` (`bang`), or none. */
export type CommandSigns = 'all' | 'bang' | 'none';

/**
 * Parses a line from a pipe. Such input is often a program's output, so by default a line is a command only if it
 * starts with `!` and the name of a known command. `/usr/bin/backup: ok`, `!important` and `!!` are all sent unchanged.
 * To send a text that looks like a command, double the `!`: the line `!!q` sends `!q`.
 */
export function parsePipedLine(line: string, signs: CommandSigns = 'bang'): ParsedLine {
  if (line.trim() === '') return { type: 'nothing' };
  const text: ParsedLine = { type: 'text', text: line };
  if (signs === 'all') return parseLine(line);
  if (signs === 'none' || !line.startsWith('!')) return text;
  const parsed = parseLine(line);
  if (parsed.type === 'command') return parsed;
  return line.startsWith('!!') && parseLine(line.slice(1)).type === 'command' ? parsed : text;
}

/**
 * Parses a line that was typed on a terminal. `!j tea` and `/join tea` are commands. To send a text that starts with
 * `!` or `/`, double that character. A line is also a text if no letter follows the prefix, as in `!?`, or if it was
 * pasted.
 */
export function parseLine(line: string, entry?: Entry): ParsedLine {
  const trimmed = line.trim();
  if (trimmed === '') return { type: 'nothing' };
  const [sign] = trimmed;
  if (entry?.isPasted === true || (sign !== '!' && sign !== '/')) return { type: 'text', text: line };
  if (trimmed.startsWith(`${sign}${sign}`)) return { type: 'text', text: trimmed.slice(1) };
  const [word = '', ...words] = trimmed.slice(1).split(/\s+/);
  if (!/^[a-z]/i.test(word)) return { type: 'text', text: line };
  const name = byWord.get(word.toLowerCase());
  if (name !== undefined) return { type: 'command', name, words };
  return { type: 'unknown', word, nearest: commandNames.find((one) => one.startsWith(word.toLowerCase())) };
}
