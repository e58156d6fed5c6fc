// Merges the findings that result from unreachable nodes into a single "headline", so that an operator sees one cause
// instead of many symptoms.
//
// For example, when two of three nodes crash, health.ts reports that they are down, that writes have stopped, and that
// the multicast group is blocked. The headline states the cause ("n2 and n3 are down"), lists the other findings as its
// effects, and combines their advice without repeating a command. The merged findings are called its "parts". All other
// findings become headlines unchanged.
//
// A finding describes one problem. It has two fields for this file (see `Traced`). `about` names the nodes whose
// absence would explain it, and `topic` says what it contributes to the headline:
// - `absence`: the cause. The nodes in `about` are unreachable.
// - `outage`: a Raft group accepts no writes.
// - `files`: files cannot be stored or read, or lack replicas.
// - `blocks`: somebody has cut network links on purpose, with `grp node faults`.
//
// Each node of the cluster has a "row". "The asked node" is the node from whose point of view the cluster is described,
// and its row has `isSelf`. In a partition, the nodes on the smaller side have `isCutOff`. A node has `isAcross` if the
// asked node considers it down although it is known to be running.
import { listText, groupBy } from '@grp/core/internal';
import {
  completeCommand,
  hostCheckWords,
  localClusterCommand,
  namesOf,
  networkAdvice,
  startAdvice,
  type Advice,
} from './advice.ts';
import { blockedGroupAdvice, parseBlockedGroup, type BlockedGroup } from '../cluster/blocked-group.ts';
import { hasEnded, respondingIn, shownState, type ClusterModel, type NodeRow } from '../cluster/cluster-state.ts';
import { byTime, does, earliest, is, plainFinding, type Headline, type Statement, type Traced } from './finding.ts';
import { ownViewText } from './own-view.ts';
import { spareText } from './services.ts';
import { continuesOnEverySide } from './split-groups.ts';

type Rows = readonly NodeRow[];

/**
 * The wording for each way in which a node can be unreachable, in the order in which a headline lists them. `ended`
 * means that the process has certainly ended, whereas a node that is `away` may only be cut off. A `silent` node does
 * not answer the request for its status, but SWIM still lists it as alive. `suspect` is SWIM's state of that name.
 */
const absences = {
  ended: (names) => `${is(names)} down`,
  stopped: (names) => `${is(names)} stopped`,
  cut: (names) => `${is(names)} cut off`,
  away: (names) => `${is(names)} down or cut off`,
  silent: (names) => `${does(names)} not respond`,
  suspect: (names) => `${is(names)} slow to respond`,
} satisfies Record<string, (names: readonly string[]) => string>;

type Absence = keyof typeof absences;

function absenceOf(row: NodeRow): Absence | undefined {
  const state = shownState(row);
  if (state === 'down') {
    return hasEnded(row) ? 'ended' : 'away';
  }
  if (state === 'left') {
    return 'stopped';
  }
  return state === 'cut' || state === 'silent' || state === 'suspect' ? state : undefined;
}

function withAbsence(rows: Rows, ...wanted: readonly (Absence | undefined)[]): Rows {
  return rows.filter((row) => wanted.includes(absenceOf(row)));
}

/**
 * Returns the findings in the same order, but with those that concern unreachable nodes merged into one headline. It
 * takes the place and the level (severity) of its first part.
 * @param rows the nodes to consider, which excludes those whose absence is explained by a wrong cluster key
 */
export function headlinesOf(findings: readonly Traced[], rows: Rows, model: ClusterModel): readonly Headline[] {
  // Find the unreachable nodes, and the findings that their absence explains.
  const reportedAbsent = findings.flatMap(({ topic, about = [] }) => (topic === 'absence' ? about : []));
  const involved = rows.filter(({ name, isCutOff }) => isCutOff === true || reportedAbsent.includes(name));
  const absent = involved.filter((row) => absenceOf(row) !== undefined);
  const mayBeCut = withAbsence(absent, 'cut', 'away', 'silent', 'suspect').length > 0;
  // Links that were cut on purpose belong to the headline only if they could explain one of the absences.
  const parts = findings.filter(({ topic, about = [] }) =>
    topic === 'blocks' ? mayBeCut : involved.some(({ name }) => about.includes(name)),
  );
  const [first] = parts;
  // A single finding already names the cause. The exception is a partition: seen from the smaller side, the finding
  // names the nodes of the larger side, whereas the headline should name those that are cut off.
  const needsNoMerge = parts.length === 1 && withAbsence(absent, 'cut').length === 0;
  if (first === undefined || absent.length === 0 || needsNoMerge) {
    return findings.map(plainFinding);
  }

  // Build the headline. `spareText` says whether writes continue and how many more nodes may fail. `ownViewText` is a
  // caveat, which is defined only if the asked node may be on the smaller side of a partition.
  const spare = spareText(model);
  const hasStopped = absent.some(({ isSelf }) => isSelf) && !continuesOnEverySide(model);
  const writes = hasStopped ? spare?.replace('continue', 'continue on the other side') : spare;
  const effect = [writes, ownViewText(model)].filter(Boolean).join(' ');
  const headline: Headline = {
    level: first.level,
    ...(first.loses && { loses: first.loses }),
    ...causeOf(absent, parts),
    nodes: [...new Set([...namesOf(absent), ...parts.flatMap((part) => explainedBy(part, rows))])],
    ...(effect && { effect }),
    effects: effectsOf(parts),
    advice: adviceOn(absent, parts, model),
  };

  return findings.flatMap((one) => {
    if (one === first) {
      return headline;
    }
    return parts.includes(one) ? [] : plainFinding(one);
  });
}

/** Returns the nodes that are not ready because of a finding. For an outage, they are the nodes that lack a leader. */
function explainedBy({ topic, nodes = [] }: Traced, rows: Rows): readonly string[] {
  return topic === 'outage' ? namesOf(rows.filter(({ notReady }) => notReady[0]?.code === 'no-leader')) : nodes;
}

/** States which nodes are unreachable and since when, such as "n2 is down; n3 is cut off". */
function causeOf(absent: Rows, parts: readonly Traced[]): Statement {
  const clauses = Object.entries(absences).flatMap(([absence, words]) => {
    const names = namesOf(withAbsence(absent, absence as Absence));
    return names.length === 0 ? [] : `${listText(names)} ${words(names)}`;
  });
  const absenceParts = parts.filter(({ topic }) => topic === 'absence');
  // If the nodes failed at different times, `firstSince` makes the text read "the first since …" instead of "since …".
  const timeGroups = byTime(absenceParts, ({ since }) => since);
  const since = earliest((absenceParts.length > 0 ? absenceParts : parts).map((one) => one.since));
  return {
    what: clauses.join('; '),
    ...(timeGroups.length > 1 ? { firstSince: since } : { since }),
  };
}

/** Lists what results from the absence. If links were cut on purpose, a single sentence at the end says so. */
function effectsOf(parts: readonly Traced[]): readonly Statement[] {
  const effects = parts
    .filter(({ topic }) => topic !== 'absence' && topic !== 'blocks')
    .map(({ what, since, why, effect }) => {
      // The reason that a blocked multicast group gives includes advice, which `groupAdvice` presents separately.
      const shortWhy = parseBlockedGroup(why ?? '')?.problem ?? why;
      return { what, since, ...(shortWhy && { why: shortWhy }), ...(effect && { effect }) };
    });
  const isOnPurpose = parts.some(({ topic }) => topic === 'blocks');
  return isOnPurpose ? [...effects, { what: 'Somebody causes network faults on purpose' }] : effects;
}

/**
 * Collects the operator's options, without repeats. If there is an outage, its advice replaces the general advice to
 * start the absent nodes, because it says how many of them are needed.
 */
function adviceOn(absent: Rows, parts: readonly Traced[], model: ClusterModel): readonly Advice[] {
  const { rows } = model;
  const adviceOf = (wanted: Traced['topic']): readonly Advice[] =>
    parts.filter(({ topic }) => topic === wanted).map(({ todo = '', commands = [] }) => ({ todo, commands }));
  const complete = (advice: Advice): Advice => completedAdvice(advice, model);
  const [blocks, outages] = [adviceOf('blocks'), adviceOf('outage')];
  const startable = withAbsence(absent, 'ended', 'stopped', 'away');
  const needsStart = startable.length > 0 && outages.length === 0;
  const needsCheck = blocks.length === 0 && withAbsence(absent, 'cut', 'away', 'silent').length > 0;
  const start = needsStart ? [complete(startAdvice(rows, startable))] : outages;
  const check = needsCheck ? [complete(networkAdvice(rows, peersToCheck(absent, rows)))] : [];
  return withoutRepeats([
    ...healAdvice(blocks, rows),
    // On the smaller side of a partition, the missing nodes probably run, so the network comes first.
    ...(ownViewText(model) === undefined ? [...start, ...check] : [...check, ...start]),
    ...groupAdvice(parts, rows).map(complete),
    ...adviceOf('files'),
  ]);
}

/**
 * Returns the nodes that the asked node cannot reach. If it is cut off itself, they are the nodes on the other side.
 */
function peersToCheck(absent: Rows, rows: Rows): readonly string[] {
  const isInMinority = absent.some(({ isSelf }) => isSelf);
  return namesOf(isInMinority ? rows.filter(({ isAcross }) => isAcross) : withAbsence(absent, 'cut', 'away', 'silent'));
}

/** Advises restoring the links that were cut on purpose. A local cluster needs only one command for all its nodes. */
function healAdvice(blocks: readonly Advice[], rows: Rows): readonly Advice[] {
  if (blocks.length === 0) {
    return [];
  }
  const command = localClusterCommand(rows, 'heal');
  return command === undefined ? blocks : [{ todo: 'End them:', commands: [command] }];
}

/**
 * Returns the options for the first member that reports a "blocked" multicast group, which is one that has lost its
 * majority. The member reports this as prose, so `parseBlockedGroup` has to recognize it in the finding's reason.
 */
function groupAdvice(parts: readonly Traced[], rows: Rows): readonly Advice[] {
  const part = parts.find(({ why = '' }) => parseBlockedGroup(why) !== undefined);
  const blocked = parseBlockedGroup(part?.why ?? '');
  const member = rows.find(({ name }) => name === part?.nodes?.[0]);
  if (blocked === undefined || member === undefined) {
    return [];
  }
  return blockedGroupAdvice(blocked, respondingIn(rows), member);
}

/**
 * Returns what an operator can do when the multicast group of the asked node has lost its majority, in the same form as
 * a headline's advice. `blocked.lost` names the members that do not respond. If `model` knows nothing about them, the
 * advice is more general.
 */
export function groupRemedies(blocked: BlockedGroup, model: ClusterModel): readonly Advice[] {
  const { rows } = model;
  const responding = respondingIn(rows);
  // A member can be in both lists: if it only times out, it may need either a start or a repair of the network.
  const unresponsive = rows.filter(({ name }) => blocked.lost.includes(name) && !responding.includes(name));
  const mayBeRunning = rows.filter((row) => blocked.lost.includes(row.name) && !hasEnded(row));
  const self = rows.find(({ isSelf }) => isSelf);
  const isUnknown = unresponsive.length + mayBeRunning.length === 0;
  const choices = [
    ...(isUnknown ? [{ todo: `Repair the network, or start ${listText(blocked.lost)} again.` }] : []),
    ...(unresponsive.length > 0 ? [startAdvice(rows, unresponsive)] : []),
    ...(mayBeRunning.length > 0 ? [networkAdvice(rows, namesOf(mayBeRunning))] : []),
    ...blockedGroupAdvice(blocked, responding, self),
  ];
  return withoutRepeats(choices.map((choice) => completedAdvice(choice, model)));
}

/** Adds the flags that each command needs on the asked node's host, such as `--token-file`. */
function completedAdvice({ todo = '', commands = [] }: Advice, model: ClusterModel): Advice {
  return { todo, commands: commands.map((command) => completeCommand(command, model)) };
}

/**
 * Merges the options that have the same sentence, and keeps only the first occurrence of each command. An option is
 * dropped if all its commands have already appeared.
 */
function withoutRepeats(all: readonly Advice[]): readonly Advice[] {
  const seen = new Set<string>();
  return [...groupBy(all, ({ todo = '' }) => todo)].flatMap(([todo, same]) => {
    const offered = new Set(same.flatMap(({ commands = [] }) => commands));
    const commands = [...offered].filter((command) => !seen.has(command));
    for (const command of commands) {
      seen.add(command);
    }
    const isRepeat = offered.size > 0 && commands.length === 0;
    // If a node's start command is unknown, the advice reads "Start n2 with the usual command. To see whether the host
    // responds:", followed by a network check. If that check is a repeat, keep only the first sentence.
    if (isRepeat && todo.endsWith(hostCheckWords)) return { todo: todo.slice(0, -hostCheckWords.length), commands };
    return todo === '' || isRepeat ? [] : { todo, commands };
  });
}
