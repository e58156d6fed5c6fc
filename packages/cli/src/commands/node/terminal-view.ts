// What `grp node start` shows in a terminal instead of its log: the first screen, then members, leaders and warnings.
import { isRecord, listText, shellWord, type Cancel, type Clock, type LogFields, type LogLevel } from '@grp/core';
import { firstNodeOf } from '@grp/core/judgement';
import type { HostEvent } from '@grp/host';
import type { NodeStatus } from '@grp/node';
import { invocation } from '../../frame/errors.ts';
import { wrapAdvice } from '../../frame/output.ts';
import { firstScreen, type Page, type ScreenMember, type ScreenStatus, type Start } from './first-screen.ts';
import { isOwnEvent, logText, safe, warningText } from './log-text.ts';
import {
  groupMembers,
  groupNews,
  noMembers,
  serverNews,
  swimNews,
  trackerNews,
  type KnownMembers,
  type MemberNews,
} from './member-news.ts';

type ViewedStatus = ScreenStatus & Pick<NodeStatus, 'notReady'>;

/** The parts of a node that the view reads. */
export interface ViewedNode {
  status(): ViewedStatus;
  on(listener: (event: HostEvent) => void): Cancel;
  readonly swim: { members(): readonly (ScreenMember & { readonly status: string })[] } | undefined;
}

/** The options of a view. */
export interface ViewOptions {
  readonly start: Start;
  /** Read for each text, because the width of a terminal can change. */
  readonly page: () => Page;
  /** Must not wait for the terminal. */
  readonly print: (text: string) => void;
  readonly clock: Clock;
}

/** An election or the founding of a group ends within this time, so it is not worth a line. */
export const briefMs = 2_000;
/** The first screen waits this long for roles that read their data. */
const startMs = 5_000;
const pollIntervalMs = 250;
/** With more warnings than these, the first screen comes after them. */
const heldMax = 20;

/** The view says this in its own words, or the command does at its end. */
const repeatedEvents = /^(?:node\.(?:ready|not-ready|failed)|gms\.blocked)$/;

type Tone = 'green' | 'yellow' | 'red';

const toneOf = { info: undefined, warn: 'yellow', error: 'red' } as const;

/** Shows one node, from before it is opened until it has stopped. */
export class TerminalView {
  readonly #options: ViewOptions;
  /** By group, the name of its last known leader. */
  readonly #leaders = new Map<string, string>();
  /** By Raft group, the line about its servers. They stand for the members if the node has no membership. */
  readonly #servers = new Map<string, string>();
  /** Warnings of the start, which follow the first screen. */
  readonly #held: string[] = [];
  readonly #members = noMembers();
  /** The Raft groups that this node has created, until a line names them. */
  readonly #newGroups: string[] = [];
  /** The last node that has another Raft group. Its further groups need no advice of their own. */
  #refusedNode: unknown;
  #name = '';
  /** With the membership, its events stand for those of the multicast group and of the Raft groups. */
  #hasSwim = false;
  #phase: 'starting' | 'shown' | 'stopping' = 'starting';
  /** The reasons why the node is not ready, as the screen has named them. Empty: it is ready. */
  #reported: readonly string[] = [];
  /** Since when the reasons are others than those. */
  #changedAt: number | undefined;
  #cancelPoll: Cancel = () => {};

  constructor(options: ViewOptions) {
    this.#options = options;
  }

  /** Call this before the node starts. */
  follow(node: ViewedNode): void {
    this.#name = node.status().name;
    this.#hasSwim = node.swim !== undefined;
    node.on((event) => {
      if (event.type === 'stopping') this.#onStopping();
      if (event.type !== 'published') return;
      this.#onEvent(event.event);
      if (!this.#hasSwim) this.#onServers(event.event);
    });

    const beganAt = this.#options.clock.now();
    const poll = (): void => {
      const { clock } = this.#options;
      this.#poll(node, clock.now() - beganAt);
      this.#cancelPoll = clock.wakeAt(clock.now() + pollIntervalMs, poll);
    };
    poll();
  }

  /** Gets every line of the log. Shows warnings, and what jobs and other people's roles say. */
  log(level: LogLevel, event: string, fields: LogFields = {}): void {
    if (event === 'node.stopped' && this.#phase === 'stopping') return this.#line(`${this.#name} has stopped.`);
    this.#showNews([...trackerNews(event, fields), ...(this.#hasSwim ? [] : serverNews(event, fields))]);
    if (event === 'raft.begins-empty') this.#newGroups.push(safe(fields['group']));
    if (level === 'debug' || (level === 'info' && isOwnEvent(event)) || repeatedEvents.test(event)) return;
    // While the node is not ready, it has said what it waits for.
    if (event === 'gms.stalled' && (this.#phase === 'starting' || this.#reported.length > 0)) return;
    if (event === 'node.join-failed' && this.#reported.length > 0) return;
    if (event === 'raft.other-group') return this.#onOtherGroup(level, event, fields);

    this.#showLogged(level, event, fields);
  }

  #onOtherGroup(level: keyof typeof toneOf, event: string, fields: LogFields): void {
    if (level === 'error') return; // this node is not ready, with the same text as its reason

    this.#showLogged(level, event, fields['node'] === this.#refusedNode ? { ...fields, hint: '' } : fields);
    this.#refusedNode = fields['node'];
  }

  #showLogged(level: keyof typeof toneOf, event: string, fields: LogFields): void {
    const label = { info: '', warn: 'Warning: ', error: 'Error: ' }[level];
    const text = this.#stamped(label + (level === 'info' ? logText : warningText)(event, fields), toneOf[level]);

    // A node that waits for its address or its disk has no first screen for a long time.
    const canWait = this.#phase === 'starting' && level !== 'error' && event !== 'node.waits';
    if (canWait && this.#held.length < heldMax) this.#held.push(text);
    else this.#release(text);
  }

  close(): void {
    this.#cancelPoll();
    this.#release();
  }

  #release(...more: readonly string[]): void {
    for (const text of [...this.#held.splice(0), ...more]) this.#options.print(text);
  }

  #poll(node: ViewedNode, ageMs: number): void {
    const status = node.status();
    if (this.#phase === 'starting') {
      const graceMs = status.notReady.some(({ code }) => code === 'starting') ? startMs : briefMs;
      if (status.ready || ageMs >= graceMs) this.#showFirst(node, status);
      return;
    }

    this.#reportNewGroups();
    const now = this.#options.clock.now();
    const isReported = String(status.notReady.map(keyOf)) === String(this.#reported);
    this.#changedAt = isReported ? undefined : (this.#changedAt ?? now);
    if (this.#changedAt === undefined || (!status.ready && now - this.#changedAt < briefMs)) return;
    this.#changedAt = undefined;
    this.#reportReasons(status);
    if (status.ready) this.#line(`${this.#name} is ready.`, 'green');
  }

  #showFirst(node: ViewedNode, status: ViewedStatus): void {
    const { start, page, print } = this.#options;
    const living = node.swim?.members().filter((one) => one.status === 'alive' || one.status === 'suspect');
    print(firstScreen(status, living ?? groupMembers(this.#members), start, page()));
    this.#phase = 'shown';

    this.#release();
    this.#reportNewGroups();
    for (const text of this.#servers.values()) this.#line(text);
    for (const [group, leader] of this.#leaders) this.#reportLeader(group, leader);
    this.#reportReasons(status);
  }

  #reportNewGroups(): void {
    if (this.#newGroups.length === 0) return;
    const groups = listText(this.#newGroups.splice(0));
    this.#line(`The data of ${groups} is new. If you expected data, check --data-dir and --join.`, 'yellow');
  }

  /** Names the new reasons. Roles with the same one share a line. */
  #reportReasons(status: ViewedStatus): void {
    const notReady = withJointAdvice(status);
    const news = notReady.filter((one) => !this.#reported.includes(keyOf(one)));
    this.#reported = notReady.map(keyOf);
    for (const reason of new Set(news.map((one) => one.reason))) {
      const roles = news.filter((one) => one.reason === reason).map(({ role }) => role);
      this.#line(`Not ready (${roles.join(', ')}): ${safe(reason)}`, 'yellow');
    }
  }

  #onEvent({ noun, type, member, group, leaderNode, view }: Readonly<Record<string, unknown>>): void {
    if (noun === 'raft' && type === 'role') return this.#onLeader(String(group), leaderNode);
    if (noun === 'swim') return this.#showNews(swimNews(this.#members, this.#name, type, member));
    if (noun !== 'gms' || type !== 'view' || !isRecord(view)) return;

    const members = view['members'] as KnownMembers['group'];
    if (!this.#hasSwim) this.#showNews(groupNews(this.#members, this.#name, members));
    this.#onLeader('the multicast group', members[0]?.name);
  }

  #showNews(news: readonly MemberNews[]): void {
    if (this.#phase !== 'shown') return;
    for (const { text, isFailure } of news) this.#line(text, isFailure === true ? 'red' : undefined);
  }

  #onServers({ noun, type, group, voters, learners }: Readonly<Record<string, unknown>>): void {
    if (noun !== 'raft' || type !== 'configuration') return;
    const names = new Set(([voters, learners].flat() as string[]).map(firstNodeOf).toSorted());
    const text = `Servers of ${safe(group)}: ${safe([...names].join(', '))}.`;
    const before = this.#servers.get(String(group));
    if (text === before || (before === undefined && names.size < 2)) return;

    this.#servers.set(String(group), text);
    if (this.#phase === 'shown') this.#line(text);
  }

  #onLeader(group: string, leader: unknown): void {
    if (typeof leader !== 'string' || this.#leaders.get(group) === leader) return;
    this.#leaders.set(group, leader);
    if (this.#phase === 'shown') this.#reportLeader(group, leader);
  }

  #reportLeader(group: string, leader: string): void {
    this.#line(`${safe(leader)} leads ${safe(group)}.`);
  }

  #onStopping(): void {
    this.close();
    if (this.#phase !== 'shown') return;
    // The carriage return writes over the ^C that the terminal has echoed.
    this.#options.print(`\r${this.#stamped(`${this.#name} is stopping.`)}`);
    this.#phase = 'stopping';
  }

  #line(text: string, tone?: Tone): void {
    this.#options.print(this.#stamped(text, tone));
  }

  #stamped(text: string, tone?: Tone): string {
    const { colours, width } = this.#options.page();
    const time = new Date(this.#options.clock.wallMs()).toTimeString().slice(0, 8);
    const indent = ' '.repeat(time.length + 2);
    const wrapped = wrapAdvice(indent, text, width, indent).trimStart();
    return `${colours.dim(time)}  ${tone === undefined ? wrapped : colours[tone](wrapped)}`;
  }
}

const rolesWithoutRaft: readonly string[] = ['swim', 'gms', 'tracker'];

/**
 * A node that first ran without `--join` has created all its Raft groups, so one command sets them aside. If any group may
 * belong to the cluster, each reason keeps its own command.
 */
function withJointAdvice({ notReady, roles, disk }: ViewedStatus): NodeStatus['notReady'] {
  const foreign = notReady.filter((one) => 'cause' in one && one.cause === 'other-group' && 'command' in one);
  const areAll = roles.every((role) => rolesWithoutRaft.includes(role) || foreign.some((one) => one.role === role));
  if (!areAll || foreign.length < 2 || disk?.folder === undefined) return notReady;

  const command = `${invocation()} node set-aside --data-dir ${shellWord(disk.folder)}`;
  const reason = `its data belongs to another cluster, as after a first start without --join. If you have stored something here, the other nodes lack it, and "node status" has the details. To join them, stop this node, run this command, which deletes nothing, and start it with --join: ${command}`;
  return notReady.map((one) => (foreign.includes(one) ? { ...one, reason } : one));
}

/** The text of a reason may have counters, so it is not compared. */
function keyOf(one: NodeStatus['notReady'][number]): string {
  return `${one.role} ${one.code} ${'command' in one}`;
}
