// Without a leader, servers put a log together from the good copies of its entries, until one of them can be elected.
//
// The target is a log that some server has held. A server appends the next entry of the target from any disk, also from
// behind a corrupt entry on its own. Intact servers do so, too, because they may have the only good snapshot.
//
// Invariant: the log is always a beginning of the log of some leader, as if a late message of that leader had arrived.
// Nothing is committed or acknowledged here. Example: a has lost entry 12 of 30, and b all from 25 on. a fetches 12 from
// b and reads 13 to 30 from its own disk, while b fetches 25 to 30 from a.
import type { Ticket } from './effects.ts';
import { addSpan, equalThrough, knownThrough, provenHistory, termAt, type History, type TermSpan } from './history.ts';
import type { LogReport, RepairRequest, RepairResponse } from './messages.ts';
import { lacksEntries, lastHeld, otherServers, otherVoters } from './recovery.ts';
import { becomeFollower, stepDown } from './roles.ts';
import { appendToLog, emit, knownConfiguration, send, truncateFrom, type RaftState } from './state.ts';
import { comparePositions, type Entry, type LogIndex, type LogPosition, type ServerId } from './types.ts';

/** The next entries of a target that this server may take. */
interface Plan {
  readonly history: History;
  readonly next: LogPosition;
  readonly to: LogIndex;
  /** Up to here, they fit into the corrupt log on this server's disk. */
  readonly repairThrough: LogIndex;
}

/** Asks all servers for their terms and for the next entry. The targets take turns, because one may be lost permanently. */
export function pollRepair(state: RaftState): void {
  const { repair, election, id, now, config } = state;
  if (!mayRepair(state) || now < repair.polledAt + config.recoveryIntervalMs / 2) return;
  repair.polledAt = now;

  // The configuration of a log that is behind may lack some servers.
  const servers = new Set([id, ...otherServers(state), ...election.connected]);
  for (const server of repair.reports.keys()) if (!servers.has(server)) repair.reports.delete(server);

  const plans = planRepairs(state);
  const wanted = plans[repair.pollCount++ % plans.length]?.next;
  for (const server of servers) requestEntries(state, server, repair.sending.has(server) ? undefined : wanted);
  repair.sending.clear();
}

/** The entries of an earlier poll may be under way, so the next poll does not ask this server for them again. */
export function onReceiving(state: RaftState, from: ServerId): void {
  if (mayRepair(state)) state.repair.sending.add(from);
}

function mayRepair(state: RaftState): boolean {
  const isMember = state.recovery.isNeeded || state.configuration.voters.length > 0;
  return isMember && state.leader === undefined && state.installing === undefined;
}

function requestEntries(state: RaftState, to: ServerId, wanted: LogPosition | undefined): void {
  if (to === state.id) readEntries(state, to, wanted);
  else {
    send(state, to, {
      type: 'repair-request',
      term: state.term,
      lacksEntries: lacksEntries(state),
      ...(wanted && { wanted }),
    });
  }
}

export function onRepairRequest(state: RaftState, from: ServerId, request: RepairRequest): void {
  if (!readEntries(state, from, request.wanted)) respond(state, from, []);
  if (request.lacksEntries) pollRepair(state);
}

/** Begins at most one read for each server. False: none has begun. */
function readEntries(state: RaftState, server: ServerId, wanted: LogPosition | undefined): boolean {
  const { repair, log, recovery, config } = state;
  if (wanted === undefined || [...repair.reads.values()].includes(server)) return false;

  const { index, term } = wanted;
  const stored = recovery.damage.history ?? [];
  const isInLog = index > log.base.index && index <= log.durable && log.term(index) === term;
  if (!isInLog && termAt(stored, index) !== term) return false;

  const ticket = ++state.lastTicket;
  repair.reads.set(ticket, server);
  const to = isInLog ? log.durable : knownThrough(stored, index);
  emit(state, { type: 'read-log', ticket, from: index, to, bytesMax: config.appendBytesMax });
  return true;
}

/** Entries from disk. False: no repair has asked for them. */
export function onRepairRead(state: RaftState, ticket: Ticket, entries: readonly Entry[] = []): boolean {
  const server = state.repair.reads.get(ticket);
  if (server === undefined) return false;
  state.repair.reads.delete(ticket);

  if (server === state.id) takeEntries(state, server, entries);
  else respond(state, server, entries);
  return true;
}

function respond(state: RaftState, to: ServerId, entries: readonly Entry[]): void {
  send(state, to, { type: 'repair-response', term: state.term, ...ownReport(state), entries });
}

function ownReport(state: RaftState): LogReport {
  const { isNeeded, damage } = state.recovery;
  const isEndKnown = !isNeeded || damage.isEndKnown === true;
  return { held: lastHeld(state), isEndKnown, histories: [logHistory(state), damage.history ?? []] };
}

function logHistory({ log: { base, runs, lastIndex } }: RaftState): History {
  const history: TermSpan[] = [{ term: base.term, from: base.index, to: base.index }];
  for (const [at, run] of runs.entries()) addSpan(history, { ...run, to: (runs[at + 1]?.from ?? lastIndex + 1) - 1 });
  return history;
}

export function onRepairResponse(state: RaftState, from: ServerId, response: RepairResponse): void {
  const { term, held, isEndKnown, histories, entries } = response;
  if (!mayRepair(state)) return;
  if (term > state.term) becomeFollower(state, term, undefined);

  state.repair.reports.set(from, { held, isEndKnown, histories });
  takeEntries(state, from, entries);
}

/** Appends the entries that are proven to be those of a target. */
function takeEntries(state: RaftState, source: ServerId, entries: readonly Entry[]): void {
  const { log, disk, repair, following } = state;
  const [first] = entries;
  if (first === undefined || !mayRepair(state)) return;
  const plan = planRepairs(state).find(({ next }) => comparePositions(next, first) === 0);
  if (plan === undefined) return;

  const end = entries.findIndex(({ index, term }) => index > plan.to || termAt(plan.history, index) !== term);
  stepDown(state); // its votes were given for another log
  if (first.index <= log.lastIndex) truncateFrom(state, first.index);
  // The leader of this term may return, and its commit index says nothing about these entries.
  following.verified = Math.min(following.verified, first.index - 1);
  following.acknowledged = Math.min(following.acknowledged, first.index - 1);
  appendToLog(state, end < 0 ? entries : entries.slice(0, end));
  disk.repaired(plan.repairThrough);
  repair.source = source;
}

/** When the last entries are on disk, asks their source for more. So entries never arrive faster than they are stored. */
export function continueRepair(state: RaftState): void {
  const { repair, log, id } = state;
  const { source } = repair;
  if (source === undefined || log.durable < log.lastIndex) return;
  repair.source = undefined;

  const [plan] = mayRepair(state) ? planRepairs(state) : [];
  if (plan !== undefined) for (const server of new Set([id, source])) requestEntries(state, server, plan.next);
}

/** One plan for each target that this server can come closer to, the most up-to-date one first. */
function planRepairs(state: RaftState): Plan[] {
  const { log, recovery, repair } = state;
  if (state.isLowOnSpace || log.durable < log.lastIndex) return [];
  // A write would remove the entries that follow its lost snapshot.
  if (log.lastIndex === recovery.damage.gapAfter) return [];

  const reports = [ownReport(state), ...repair.reports.values()];
  const histories = reports.flatMap((report) => report.histories);
  const targets = new Map(reports.map(({ held }) => [`${held.index} ${held.term}`, held]));
  return [...targets.values()]
    .filter((target) => comparePositions(target, log.last) > 0)
    .toSorted((a, b) => comparePositions(b, a))
    .flatMap((target) => planRepair(state, target, provenHistory(target, histories)) ?? []);
}

function planRepair(state: RaftState, target: LogPosition, history: History): Plan | undefined {
  const { log, commit, recovery } = state;
  const equal = equalThrough(history, logHistory(state));
  const term = termAt(history, equal + 1);
  if (equal < commit || term === undefined) return undefined;

  const stored = recovery.damage.history ?? [];
  const repairThrough = equalThrough(history, stored);
  const plan = { history, next: { index: equal + 1, term }, to: knownThrough(history, equal), repairThrough };
  if (plan.to === target.index && couldBeElected(state, target)) return plan;

  // Otherwise, no entry on this disk may go, and none may take the place of a lost one, which may be committed.
  if (lacksEntries(state) && comparePositions(target, lastHeld(state)) !== 0) return undefined;
  const to = repairThrough < (stored.at(-1)?.to ?? 0) ? Math.min(plan.to, repairThrough) : plan.to;
  return equal === log.lastIndex && to > equal ? { ...plan, to } : undefined;
}

/** Whether this server and a quorum would vote for this log. Then an entry that conflicts with it is not committed. */
function couldBeElected(state: RaftState, target: LogPosition): boolean {
  const reports = new Map(state.repair.reports).set(state.id, ownReport(state));
  const accepts = (id: ServerId): boolean => {
    const held = reports.get(id)?.held;
    return held !== undefined && comparePositions(target, held) >= 0;
  };
  const votes = (id: ServerId): boolean => accepts(id) && reports.get(id)?.isEndKnown === true;
  const { configuration } = knownConfiguration(state);
  return accepts(state.id) && (otherVoters(state).every(accepts) || state.rules.isElected(configuration, votes));
}
