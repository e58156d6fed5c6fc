// Builds the report of `grp dfs repair` from the responses of the routes in routes.ts.
//
// The report distinguishes three kinds of trouble. A version is "lost" if the repair knows of no good replica, which
// may just mean that a server is down. It is "gone" if all servers have confirmed that they do not have it, and
// "corrupt" if only corrupt replicas are left.
import { sanitizeText } from '@grp/core';
import { escapeName, plural } from '@grp/core/internal';
import { bytesText, type Terminal } from '@grp/host/api';
import type { GoneVersion } from '../replicas/gone.ts';
import type { CheckReach, RepairDocument } from './dfs-requests.ts';

/** Tells the user what to do about a version whose content no server has any more. */
export const goneHint =
  'Bring it from a backup with "grp dfs restore", which also completes a restore that had room only for the names. If no backup has it, put the file again, or delete all its versions with "grp dfs rm --erase NAME".';

function notAskedLine({ node, problem }: NonNullable<CheckReach['notAsked']>[number]): string {
  return `NOT checked: ${sanitizeText(node)}, because it ${problem === 'down' ? 'is down' : 'does not respond'}.`;
}

/**
 * Formats one server's result of a check. `copies` counts the replicas that it has read. `lostFiles` counts the
 * server's open files that were removed or replaced on its disk, and that it writes again.
 */
function resultLine({ node, copies, damaged, lostFiles, problem }: NonNullable<CheckReach['checked']>[number]): string {
  if (problem !== undefined) {
    return `NOT checked: ${sanitizeText(node)}, because of this error: ${sanitizeText(problem)}`;
  }
  const lost = lostFiles === 0 ? '' : `; ${plural(lostFiles, 'removed or replaced file')} written again`;
  return `Checked ${sanitizeText(node)}: ${plural(copies, 'replica')}, ${damaged} corrupt${lost}.`;
}

/** Describes the progress of a check of the replicas, server by server. Returns no lines if there is no check. */
function checkProgressLines({ checking, notAsked = [], checked = [] }: Partial<CheckReach>): readonly string[] {
  if (checking === undefined) return [];
  const running = checking.filter((one) => !checked.some(({ node }) => node === one));
  return [
    ...checked.map(resultLine),
    ...(running.length === 0
      ? []
      : [`Now reading their replicas: ${running.map((node) => sanitizeText(node)).join(', ')}.`]),
    ...notAsked.map(notAskedLine),
    ...(notAsked.some(({ problem }) => problem === 'down')
      ? ['If such a node is retired or lost, "grp node forget NAME" takes it off this list.']
      : []),
    ...(running.length === 0
      ? []
      : ['The check has not ended. "grp dfs repair --status" shows what it finds. The state so far:']),
  ];
}

/**
 * Mentions the number of running servers, because the repair is also idle if a version wants more replicas than there
 * are servers to hold them.
 */
function idleText({ servers }: RepairDocument): string {
  const running = plural(servers.filter(({ up }) => up).length, 'running file server');
  return `Idle: each version has its replicas, as far as ${running} can hold them.`;
}

/** Describes the work of the balancer, which moves replicas from fuller servers to emptier ones. */
function movingLines({ movesRemaining }: RepairDocument): readonly string[] {
  if (!movesRemaining) return [];
  return [`Moving: about ${plural(movesRemaining, 'more replica')}, to spread the files evenly over the servers.`];
}

function lossLine(word: string, { name, version }: GoneVersion): string {
  // Only the store's internal files have names that start with a slash.
  const part = name.startsWith('/') ? ' (a part of an S3 object, or a record of the store)' : '';
  return `${word} ${escapeName(name)}, version ${version}${part}`;
}

/** Returns a line for each kind of problem that the repair has not resolved yet. `lossLines` reports lost versions. */
function pendingLines({ overReplicated, corrupt, misplaced, blocked }: RepairDocument): readonly string[] {
  return [
    overReplicated && `Surplus replicas remain for ${plural(overReplicated, 'version')}.`,
    corrupt && `Corrupt replicas remain for ${plural(corrupt, 'version')}, until a good one is verified.`,
    misplaced && `The replicas of ${plural(misplaced, 'version')} are in too few zones.`,
    blocked &&
      `No suitable server has room for a replica of ${plural(blocked, 'version')}. Free space, or add a file server.`,
  ].filter((line) => typeof line === 'string');
}

/** Says whether the repair is blocked, working or idle. */
function activityLines(status: RepairDocument): readonly string[] {
  // `blocked` counts the versions that need a copy for which no server has room, and `copying` the copies in progress.
  const { idle, blocked = 0, copying, movesRemaining } = status;
  // While the balancer is moving replicas, `copying` counts only those moves, so it does not show that the repair is
  // making progress.
  if (blocked > 0 && (copying === 0 || movesRemaining)) return ['Blocked.'];
  if (!idle) return ['At work.'];
  return movesRemaining ? [] : [idleText(status)];
}

/** Names the versions that are gone or corrupt, with advice on what to do. Returns undefined if there are none. */
function lossLines(status: RepairDocument & Partial<CheckReach>): readonly string[] | undefined {
  const { lost, gone: named = [], checked = [] } = status;
  const gone = named.filter(({ isCorrupt }) => isCorrupt !== true);
  const corrupt = [
    ...named.filter(({ isCorrupt }) => isCorrupt),
    ...checked.flatMap(({ unrepairable = [] }) => unrepairable),
  ];
  if (gone.length + corrupt.length === 0) return undefined;

  // Several nodes may name the same version, and an S3 object is named once for each of its parts.
  const goneLines = new Set(gone.map((one) => lossLine('GONE', one)));
  const corruptLines = new Set(corrupt.map((one) => lossLine('CORRUPT', one)));
  // `lost` counts each part of an S3 object, and so does `named`.
  const unnamed = lost - Math.max(named.length, gone.length + corruptLines.size);
  return [
    ...section('All file servers run, and none has the content of these versions:', goneLines),
    ...section('The last replica of these versions is corrupt (each node names up to 20):', corruptLines),
    ...(unnamed > 0
      ? [`No ${status.corrupt ? 'good ' : ''}replica is known of ${plural(unnamed, 'more version')}.`]
      : []),
    goneHint,
    'After a new put, the bad version stays in this list. With --keep 1, the put deletes all older versions, as do later puts.',
    '"grp dfs export DIR" saves the newest version of each file and S3 object, and names those that it cannot read.',
  ];
}

function section(heading: string, lines: ReadonlySet<string>): readonly string[] {
  return lines.size === 0 ? [] : [heading, ...lines];
}

/** Formats the output of `grp dfs repair`: the progress of a check, the state of the repair, and the file servers. */
export function repairText(status: RepairDocument & Partial<CheckReach>, { table }: Terminal): string {
  const { underReplicated, lost, copying, copiesDone, copyBytesDone, deletionsPending, rotReported } = status;
  return [
    ...checkProgressLines(status),
    ...(lossLines(status) ?? activityLines(status)),
    ...movingLines(status),
    ...pendingLines(status),
    `files ${status.files}, versions ${status.versions}, under-replicated ${underReplicated}, lost ${lost}`,
    // "Rot" counts the replicas that were reported as corrupt or missing.
    `copying ${copying}; copied ${copiesDone} (${bytesText(copyBytesDone)}); to delete ${deletionsPending}; rot found ${rotReported}`,
    table(status.servers, [
      { title: 'NODE', text: ({ node }) => node },
      { title: 'STATE', text: ({ up }) => (up ? 'up' : 'down') },
      { title: 'FREE', text: ({ freeBytes }) => (freeBytes === null ? '' : bytesText(freeBytes)), align: 'right' },
      { title: 'ADDRESS', text: ({ address }) => address },
    ]),
  ].join('\n');
}
