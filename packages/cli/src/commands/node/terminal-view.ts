// The output that `grp node start` shows in a terminal instead of its log. It begins with the "first screen", a summary
// of the node (first-screen.ts). After that comes one timestamped line for each thing that a person would want to know:
// a change of members or leaders, a change of the node's readiness, or a warning.
//
// `runNode` (run.ts) connects the view to three sources: the log lines, the events that the node publishes, and the
// node's status, which the view polls. The view goes through three phases:
// - `starting`: warnings are held back and leaders are only recorded, so that the first screen comes first. The phase
//   ends when the node is ready, or after a grace period of a few seconds.
// - `shown`: the first screen has been printed, and news is printed as it arrives.
// - `stopping`: the node has begun to stop after the first screen was shown. Changes of members and leaders are no
//   longer reported.
//
// A node is "ready" when all its roles, the services that it runs, can serve. Otherwise, `notReady` in its status lists
// the "reasons". Each has a `role`, a `code`, a text (`reason`), and sometimes a `command` that fixes the problem.
import type { Cancel, Clock, LogFields, LogLevel } from '@grp/core';
import { isRecord, listText, shellWord, firstNodeOf } from '@grp/core/internal';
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

export interface ViewOptions {
  /** The flags with which the node was started, from which the first screen derives its suggestions. */
  readonly start: Start;
  /** Returns the terminal's colours and width. Called for each line, because the terminal can be resized. */
  readonly page: () => Page;
  /** Prints a line. It must not block, because the node runs in the same process. */
  readonly print: (text: string) => void;
  readonly clock: Clock;
}

/**
 * How long to wait before reporting that the node is not ready. An election or the creation of a group normally ends
 * within this time, and is not worth reporting.
 */
export const briefMs = 2_000;
/** How long the first screen is delayed, instead of `briefMs`, while a role is still starting and loading its data. */
const startMs = 5_000;
const pollIntervalMs = 250;
/** At most this many lines are held back for the first screen. One more causes all of them to be printed. */
const heldMax = 20;

/**
 * Log events that are not shown, because the view reports readiness itself, and the command prints a fatal error when
 * it exits.
 */
const redundantEvents = /^(?:node\.(?:ready|not-ready|failed)|gms\.blocked)$/;

type Tone = 'green' | 'yellow' | 'red';

const toneOf = { info: undefined, warn: 'yellow', error: 'red' } as const;

export class TerminalView {
  readonly #options: ViewOptions;
  /** The name of the last known leader of each group. */
  readonly #leaders = new Map<string, string>();
  /** For each Raft group, the latest line that lists its servers. Used only on a node without SWIM. */
  readonly #servers = new Map<string, string>();
  /** Formatted log lines that are held back until the first screen has been printed. */
  readonly #held: string[] = [];
  /** What earlier events have said about the members, so that a new event can be reported as a change. */
  readonly #members = noMembers();
  /** The Raft groups that this node has created empty, and that have not been reported yet. */
  readonly #newGroups: string[] = [];
  /** The node that was last refused because its data belongs to a different Raft group. See `#onOtherGroup`. */
  #refusedNode: unknown;
  #name = '';
  /**
   * Whether the node runs the membership protocol, SWIM. If so, news about members comes from its events, and the view
   * does not repeat it for the multicast group and the Raft groups.
   */
  #hasSwim = false;
  #phase: 'starting' | 'shown' | 'stopping' = 'starting';
  /** The not-ready reasons that were last reported, as keys from `keyOf`. Empty if the node was reported as ready. */
  #reportedReasons: readonly string[] = [];
  /** When the current reasons began to differ from `#reportedReasons`. Undefined while they are the same. */
  #changedAt: number | undefined;
  #cancelPoll: Cancel = () => {};

  constructor(options: ViewOptions) {
    this.#options = options;
  }

  /** Subscribes to the node's events and begins to poll its status. Call this before the node starts. */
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

  /**
   * Receives every log line. Shows warnings, errors, news about members, and the `info` lines of jobs and user-defined
   * roles.
   */
  log(level: LogLevel, event: string, fields: LogFields = {}): void {
    if (event === 'node.stopped' && this.#phase === 'stopping') return this.#printLine(`${this.#name} has stopped.`);
    this.#showNews([...trackerNews(event, fields), ...(this.#hasSwim ? [] : serverNews(event, fields))]);
    if (event === 'raft.begins-empty') this.#newGroups.push(safe(fields['group']));

    // The rest decides whether to show the line itself. `isOwnEvent` is true for the events of grp's own code.
    if (level === 'debug' || (level === 'info' && isOwnEvent(event)) || redundantEvents.test(event)) return;
    // Skip these symptoms while the node is not ready, because the view reports what it is waiting for.
    if (event === 'gms.stalled' && (this.#phase === 'starting' || this.#reportedReasons.length > 0)) return;
    if (event === 'node.join-failed' && this.#reportedReasons.length > 0) return;
    if (event === 'raft.other-group') return this.#onOtherGroup(level, event, fields);

    this.#showLogged(level, event, fields);
  }

  /**
   * Handles the log line that says that another node's data belongs to a different Raft group. The line is logged for
   * each group, so the long hint is shown only for the first of several consecutive lines about a node.
   */
  #onOtherGroup(level: keyof typeof toneOf, event: string, fields: LogFields): void {
    // An error means that this node is the one that cannot serve. The same text then appears as its not-ready reason.
    if (level === 'error') return;

    this.#showLogged(level, event, fields['node'] === this.#refusedNode ? { ...fields, hint: '' } : fields);
    this.#refusedNode = fields['node'];
  }

  /** Prints a log line, or holds it back until after the first screen. */
  #showLogged(level: keyof typeof toneOf, event: string, fields: LogFields): void {
    const label = { info: '', warn: 'Warning: ', error: 'Error: ' }[level];
    const text = this.#stamped(label + (level === 'info' ? logText : warningText)(event, fields), toneOf[level]);

    // Errors are not held back. Neither is `node.waits`, because a node that is waiting for its address or its disk may
    // not get to its first screen for a long time.
    const canWait = this.#phase === 'starting' && level !== 'error' && event !== 'node.waits';
    if (canWait && this.#held.length < heldMax) this.#held.push(text);
    else this.#flushHeld(text);
  }

  /** Stops polling, and prints any lines that are still held back. */
  close(): void {
    this.#cancelPoll();
    this.#flushHeld();
  }

  /** Prints the lines that are held back, followed by `more`. */
  #flushHeld(...more: readonly string[]): void {
    for (const text of [...this.#held.splice(0), ...more]) this.#options.print(text);
  }

  /** Prints the first screen when it is due, and after that reports changes of readiness. */
  #poll(node: ViewedNode, ageMs: number): void {
    const status = node.status();
    if (this.#phase === 'starting') {
      const graceMs = status.notReady.some(({ code }) => code === 'starting') ? startMs : briefMs;
      if (status.ready || ageMs >= graceMs) this.#showFirstScreen(node, status);
      return;
    }

    this.#reportNewGroups();
    const now = this.#options.clock.now();
    // Report immediately that the node is ready, but report other changes only once they have lasted for `briefMs`.
    const isReported = String(status.notReady.map(keyOf)) === String(this.#reportedReasons);
    this.#changedAt = isReported ? undefined : (this.#changedAt ?? now);
    if (this.#changedAt === undefined || (!status.ready && now - this.#changedAt < briefMs)) return;
    this.#changedAt = undefined;
    this.#reportReasons(status);
    if (status.ready) this.#printLine(`${this.#name} is ready.`, 'green');
  }

  /** Prints the first screen, followed by everything that was held back or recorded while the node was starting. */
  #showFirstScreen(node: ViewedNode, status: ViewedStatus): void {
    const { start, page, print } = this.#options;
    const living = node.swim?.members().filter((one) => one.status === 'alive' || one.status === 'suspect');
    print(firstScreen(status, living ?? groupMembers(this.#members), start, page()));
    this.#phase = 'shown';

    this.#flushHeld();
    this.#reportNewGroups();
    for (const text of this.#servers.values()) this.#printLine(text);
    for (const [group, leader] of this.#leaders) this.#reportLeader(group, leader);
    this.#reportReasons(status);
  }

  #reportNewGroups(): void {
    if (this.#newGroups.length === 0) return;
    const groups = listText(this.#newGroups.splice(0));
    this.#printLine(`The data of ${groups} is new. If you expected data, check --data-dir and --join.`, 'yellow');
  }

  /** Prints the not-ready reasons that have not been reported yet. Roles with the same reason share a line. */
  #reportReasons(status: ViewedStatus): void {
    const notReady = withJointAdvice(status);
    const news = notReady.filter((one) => !this.#reportedReasons.includes(keyOf(one)));
    this.#reportedReasons = notReady.map(keyOf);
    for (const reason of new Set(news.map((one) => one.reason))) {
      const roles = news.filter((one) => one.reason === reason).map(({ role }) => role);
      this.#printLine(`Not ready (${roles.join(', ')}): ${safe(reason)}`, 'yellow');
    }
  }

  /** Reports the leaders and members in an event. `noun` is its source: `raft`, `swim` or `gms` (multicast). */
  #onEvent({ noun, type, member, group, leaderNode, view }: Readonly<Record<string, unknown>>): void {
    if (noun === 'raft' && type === 'role') return this.#onLeader(String(group), leaderNode);
    if (noun === 'swim') return this.#showNews(swimNews(this.#members, this.#name, type, member));
    if (noun !== 'gms' || type !== 'view' || !isRecord(view)) return;

    const members = view['members'] as KnownMembers['group'];
    if (!this.#hasSwim) this.#showNews(groupNews(this.#members, this.#name, members));
    // Here, `view` is the member list of the multicast group. Its first member is the leader.
    this.#onLeader('the multicast group', members[0]?.name);
  }

  #showNews(news: readonly MemberNews[]): void {
    if (this.#phase !== 'shown') return;
    for (const { text, isFailure } of news) this.#printLine(text, isFailure === true ? 'red' : undefined);
  }

  /** Lists the servers of a Raft group when they change. A group that has only ever had one server is not listed. */
  #onServers({ noun, type, group, voters, learners }: Readonly<Record<string, unknown>>): void {
    if (noun !== 'raft' || type !== 'configuration') return;
    // `firstNodeOf` turns a server's id, such as `n4.d36f29c2`, into the name of its original node, `n4`.
    const names = new Set(([voters, learners].flat() as string[]).map(firstNodeOf).toSorted());
    const text = `Servers of ${safe(group)}: ${safe([...names].join(', '))}.`;
    const before = this.#servers.get(String(group));
    if (text === before || (before === undefined && names.size < 2)) return;

    this.#servers.set(String(group), text);
    if (this.#phase === 'shown') this.#printLine(text);
  }

  #onLeader(group: string, leader: unknown): void {
    if (typeof leader !== 'string' || this.#leaders.get(group) === leader) return;
    this.#leaders.set(group, leader);
    if (this.#phase === 'shown') this.#reportLeader(group, leader);
  }

  #reportLeader(group: string, leader: string): void {
    this.#printLine(`${safe(leader)} leads ${safe(group)}.`);
  }

  #onStopping(): void {
    this.close();
    if (this.#phase !== 'shown') return;
    // The carriage return writes over the ^C that the terminal has echoed.
    this.#options.print(`\r${this.#stamped(`${this.#name} is stopping.`)}`);
    this.#phase = 'stopping';
  }

  #printLine(text: string, tone?: Tone): void {
    this.#options.print(this.#stamped(text, tone));
  }

  /** Prefixes a text with the local time, and wraps it to the width of the terminal. */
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
 * Returns the reasons why the node is not ready, and merges them where one piece of advice covers them all.
 *
 * A node that first ran without `--join` has created its own copy of every Raft group, and later conflicts with the
 * cluster in each of them. One `node set-aside` command then fixes all groups, so they get one common reason. If any of
 * the node's groups may belong to the cluster, each reason keeps its own command, which moves only that group.
 */
function withJointAdvice({ notReady, roles, disk }: ViewedStatus): NodeStatus['notReady'] {
  const foreign = notReady.filter((one) => 'cause' in one && one.cause === 'other-group' && 'command' in one);
  const areAllForeign = roles.every(
    (role) => rolesWithoutRaft.includes(role) || foreign.some((one) => one.role === role),
  );
  if (!areAllForeign || foreign.length < 2 || disk?.folder === undefined) return notReady;

  const command = `${invocation()} node set-aside --data-dir ${shellWord(disk.folder)}`;
  const reason = `its data belongs to another cluster, as after a first start without --join. If you have stored something here, the other nodes lack it, and "node status" has the details. To join them, stop this node, run this command, which deletes nothing, and start it with --join: ${command}`;
  return notReady.map((one) => (foreign.includes(one) ? { ...one, reason } : one));
}

/**
 * Returns the key by which not-ready reasons are compared. It leaves out the text, which may contain counters that
 * change all the time.
 */
function keyOf(one: NodeStatus['notReady'][number]): string {
  return `${one.role} ${one.code} ${'command' in one}`;
}
