// The logic of a chat session in `grp messenger`, independent of where lines come from and how output is displayed.
// run.ts supplies both.
//
// Each input line is either a text, which is sent to the current group, or a command such as `!j tea` (lines.ts). A
// `Conversation` executes it with the `Messenger`, or with a request to the tracker, the server that keeps each group's
// members, roles and topic. The results, and the messenger's own events, become `Output` values for a `Screen`
// (output.ts).
//
// The user interface calls a group a "channel", and its password a "key". A group's "view" is its current list of
// members. Its "order" says how messages are delivered: `fifo` keeps the order of each sender, and `total` gives
// everybody the same order, which the oldest member decides. In `isis`, all members take part in deciding that order,
// and the messenger reports it as `total` with the flag `isis`.
//
// A text should neither get lost silently nor reach the wrong group. Texts that were not sent, or may not have been
// delivered, are therefore quoted back to the user and counted. And if a switch to another group fails, the texts that
// were already queued behind it do not go to the previous group (see `#intendedGroup`).
import { setTimeout as sleep } from 'node:timers/promises';
import type { JoinOptions, MessengerEvent, Messenger, StopOptions } from '@grp/messenger';
import { foldName, type GroupInfo, type ListedMember } from '@grp/tracker/internal';
import { GrpError, type Address, type NodeId, type WaitOptions } from '@grp/core';
import { tryParseAddress, isLoopback } from '@grp/core/internal';
import { usageError } from '../../frame/errors.ts';
import type { Entry } from '../../frame/line-editor.ts';
import { type CommandName, type ParsedLine, commandTable, parseLine } from './lines.ts';
import { type Output, type Screen, notice, outputOf, topicText } from './output.ts';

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
  readonly password?: string | undefined;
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
  undeliveredCount = 0;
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
        for (const line of event.messages ?? []) this.#reportUndelivered('possibly-not-delivered', line, event.group);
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
    if (groups.length === 0) await this.#listGroups();
  }

  /** Shows the early events, and joins the initial groups. @throws GrpError TRACKER_*, MESSENGER_* */
  async begin(): Promise<void> {
    const { groups, early = [] } = this.#options;
    for (const output of early.map(outputOf)) if (output !== undefined) this.#show(output);
    for (const group of groups) await this.#join(group, this.#options.password);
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
      if (parsed.type === 'text') this.reportNotSent(parsed.text);
      else if (parsed.type === 'command' && (parsed.name === 'join' || parsed.name === 'write')) {
        [this.#intendedGroup] = parsed.words;
      }
    }
    this.#options.screen.refresh?.();
  }

  /** Tells the user that a line was not sent, and adds it to `undeliveredCount`. Ignores blank lines. */
  reportNotSent(line: string): void {
    if (line.trim() !== '') this.#reportUndelivered('not-sent', line);
  }

  #reportUndelivered(code: 'not-sent' | 'possibly-not-delivered', line: string, group = ''): void {
    this.undeliveredCount++;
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
    groups: () => this.#listGroups(),
    members: (word) => this.#listMembers(this.#group(word)),
    join: (group, password) => this.#joinAndSwitch(requireArgument(group, 'join'), password),
    write: (group) => this.#switchTo(requireArgument(group, 'write')),
    exit: (word, ...reason) => this.#leave(this.#group(word), reason),
    quit: (word, ...others) => this.#quit(word === undefined ? [] : [word, ...others]),
    statistics: () => this.#show({ type: 'metrics', ...this.#options.messenger.metrics() }),
    ignore: (nick) => (nick === undefined ? this.#listIgnored() : this.#toggleIgnored(nick)),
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
    ban: (word, ...reason) => this.#ban(word, reason),
    unban: (nick) => (nick === undefined ? this.#listBans(this.#group()) : this.#unban(this.#group(), nick)),
  };

  async #listGroups(): Promise<void> {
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
  }

  async #listMembers(group: string): Promise<void> {
    const ask = async (wait: WaitOptions): Promise<readonly ListedMember[]> => {
      const members = [];
      let after: NodeId | undefined;
      for (let page = 0; page === 0 || (after !== undefined && page < membersPagesMax); page++) {
        const response = await this.#tracker.request('members', { group, ...(after !== undefined && { after }) }, wait);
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
  }

  async #joinAndSwitch(group: string, password: string | undefined): Promise<void> {
    await this.#join(group, password);
    this.#switchTo(group);
    const { info, view } = this.#tracker.group(group) ?? {};
    // A user who types `!j green tea` may not expect to create the group `green` with the password `tea`. Point that
    // out if the user is the only member.
    if (password !== undefined && info?.access === 'key' && view?.members.length === 1) {
      this.#note(
        'locked',
        'others need a key to join: the second word after !j is the key, not part of the name',
        info.group,
      );
    }
  }

  async #leave(target: string, reason: readonly string[]): Promise<void> {
    const { messenger } = this.#options;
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
  }

  #quit(words: readonly string[]): void {
    const groups = this.#options.messenger.groups();
    // The user may type `!q tea` in order to leave only that group, which is what `!e` does. Refuse if quitting would
    // also leave other groups. Otherwise quit, but don't announce the group's name as the reason.
    const [word = ''] = words;
    const named = words.length === 1 ? this.#tracker.group(word)?.info.group : undefined;
    if (named !== undefined && groups.length > 1) {
      throw usageError('!q leaves all your channels.', `To leave only this one: !e ${named}. To end: !q.`);
    }
    this.quit = { reason: named === undefined ? words.join(' ') : '' };
  }

  #listIgnored(): void {
    const nicks = [...this.#ignored];
    this.#note('ignored', nicks.length === 0 ? 'you ignore nobody' : `you ignore ${nicks.join(', ')}`);
  }

  #toggleIgnored(nick: string): void {
    const isIgnored = !this.#ignored.delete(foldName(nick));
    if (isIgnored) this.#ignored.add(foldName(nick));
    this.#options.messenger.ignore(nick, isIgnored);
    this.#note('ignored', isIgnored ? `you do not see ${nick} any more` : `you see ${nick} again`);
  }

  async #ban(word: string | undefined, reason: readonly string[]): Promise<void> {
    const removal = this.#removalRequest('ban', word, reason);
    const { host, others } = await this.#tracker.request('ban', removal);
    const parts = [
      `${removal.nick} is banned`,
      ...(host === undefined ? [] : [`so is everybody else at ${host}, except moderators`]),
      ...(others === undefined ? [] : [`also removed: ${others.join(', ')}`]),
      `!ub ${removal.nick} lifts the ban`,
    ];
    this.#note('banned', parts.join('; '), removal.group);
  }

  async #unban(group: string, nick: string): Promise<void> {
    await this.#tracker.request('unban', { group, nick });
    this.#note('unbanned', `${nick} is no longer banned`, group);
  }

  async #listBans(group: string): Promise<void> {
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
  }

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
  async #join(group: string, password: string | undefined): Promise<void> {
    const { messenger, order: wanted } = this.#options;
    const { topic, group: name, ...state } = await messenger.join(group, { order: wanted, key: password });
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
