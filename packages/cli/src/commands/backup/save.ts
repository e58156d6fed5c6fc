// Backs up a running cluster, for `grp backup`. `saveCluster` takes these steps:
// 1. Ask the nodes which Raft groups exist, and work out which of them cannot be reached (survey.ts).
// 2. Download each group, and finally the file store, into a temporary subdirectory. Each file is called a "part".
// 3. Check that the parts are intact and can be loaded (restore.ts).
// 4. Write the manifest and give the subdirectory its final name. It is now a finished "run" (directory.ts).
// 5. If the backup is complete, tell the nodes, which report its time as a metric.
// 6. With `--keep`, delete the older runs that are no longer needed (runs.ts).
//
// The file store is saved under the name of its Raft group, `filesGroup`. A part's "origin" is the id of its group,
// which tells backups of different clusters apart. The "asked" nodes are those in `--node` that responded in step 1.
// Each has the names of its Raft groups in `groups`, and their statuses in `logs`.
//
// `grp raft backup` uses `saveGroup` to save a single group.
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { GrpError } from '@grp/core';
import { defined, filesGroup } from '@grp/core/internal';
import { backupDoneRoute } from '@grp/host/api';
import { checkedBackup, raftFactsOf } from '@grp/node/internal';
import { unreachable } from '../../client/failure.ts';
import { firstResponse } from '../../client/group-client.ts';
import { withQuery, type NodeClient } from '../../client/http-client.ts';
import { saveFiles } from '../dfs/backup.ts';
import type { GrpCommand } from '../../frame/base.ts';
import { cliError } from '../../frame/errors.ts';
import { openBackupTarget, transfer } from '../../frame/transfer.ts';
import { beginRun, fileOfGroup, prune, readRuns } from './directory.ts';
import { checkCluster } from './restore.ts';
import { compareOrigins, newestOf, type SavedNode, type SavedPart } from './runs.ts';
import { coverageOf, groupStatus, survey, type AskedNode } from './survey.ts';

/** The server is given this fraction of the timeout. It therefore gives up before the client does, and can say why. */
const serverShare = 0.9;
/** How long the command waits for the nodes to record that its backup is complete. */
const doneTimeoutMs = 5_000;

/** The message and the hint to show after Ctrl-C. */
const leftover = () => ['no backup was written', 'Earlier backups are unchanged. Run the command again.'] as const;

function throwIfInterrupted({ interruption }: GrpCommand): void {
  if (interruption?.signal.aborted === true) throw interruption.cutShort(...leftover());
}

interface GroupBackup {
  readonly client: NodeClient;
  /** The Raft group to save. If it is undefined, the node's first group is saved. */
  readonly group: string | undefined;
  /** The file to write, or `-` for stdout. */
  readonly file: string;
  readonly timeoutMs: number;
}

/**
 * Yields the chunks of a response.
 * @throws GrpError CLI_NODE_UNREACHABLE if the connection breaks
 */
async function* readBody({ url }: NodeClient, response: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  try {
    yield* response;
  } catch (cause) {
    const isConnected = true;
    throw cause instanceof GrpError ? cause : unreachable(url, cause as Error, isConnected);
  }
}

/** Downloads the backup of one Raft group, and verifies it as it arrives. Returns the backup's header and its path. */
export async function saveGroup(grp: GrpCommand, { client, group, file, timeoutMs }: GroupBackup) {
  const { result: facts, path } = await transfer(
    grp,
    { label: group ?? file, open: () => openBackupTarget(file), leftover },
    async ({ signal, progress, write }) => {
      const query = { timeoutMs: Math.max(1, Math.floor(timeoutMs * serverShare)), group };
      const response = await client.download(withQuery('/v1/raft/backup', query), { signal });
      let header: ReturnType<typeof raftFactsOf> | undefined;
      const checked = checkedBackup(readBody(client, response), file, (piece) => {
        // The first piece of the stream is the header, which gives the total size.
        header ??= raftFactsOf(file, piece);
        progress.total = header.bytes;
      });
      for await (const bytes of checked) await write(bytes);
      return header ?? raftFactsOf(file, undefined);
    },
  );
  return { ...facts, path };
}

/**
 * Tries the nodes in turn until one of them delivers the backup, and returns that node. Any server of a group will do,
 * because each has the whole state.
 */
async function saveFromAny(grp: GrpCommand, holders: readonly AskedNode[], backup: Omit<GroupBackup, 'client'>) {
  // Trying another node does not help if the local file cannot be written, or after Ctrl-C.
  const movesOn = (cause: unknown): boolean => {
    const isLocal = cause instanceof GrpError && cause.code === 'DFS_TARGET_UNWRITABLE';
    return !isLocal && grp.interruption?.signal.aborted !== true;
  };
  const save = async (holder: AskedNode): Promise<AskedNode> => {
    await saveGroup(grp, { ...backup, client: holder.client });
    return holder;
  };
  const nodes = holders.map((holder) => ({ ...holder, url: holder.client.url }));
  return firstResponse(nodes, save, movesOn);
}

/**
 * Returns the id of a group that has just been saved from `sources`. It compares the ids that these nodes reported
 * before the download with those that they report now, because a restore or recovery in between changes the id. Returns
 * undefined if the ids differ, or if no node reported one.
 */
async function fetchOrigin(group: string, sources: readonly AskedNode[]): Promise<string | undefined> {
  const before = sources.map(({ logs }) => logs.find((log) => log.group === group));
  const after = await Promise.all(sources.map(({ client }) => groupStatus(client, group)));
  const [origin, ...others] = new Set([...before, ...after].flatMap((status) => status?.groupId ?? []));
  return others.length === 0 ? origin : undefined;
}

/**
 * Saves one Raft group, or the file store, into the directory of a run. Returns the `part` for the manifest. For the
 * file store, `missing` lists the files that could not be saved.
 */
async function savePart(
  grp: GrpCommand,
  group: string,
  asked: readonly AskedNode[],
  run: { path: string; timeoutMs: number },
) {
  const holders = asked.filter(({ groups }) => groups.includes(group));
  const file = join(run.path, fileOfGroup(group));
  const partFrom = async (sources: readonly AskedNode[]): Promise<SavedPart> => {
    const origin = await fetchOrigin(group, sources);
    return { group, file: fileOfGroup(group), bytes: (await stat(file)).size, ...defined({ origin }) };
  };
  if (group !== filesGroup) {
    const source = await saveFromAny(grp, holders, { group, file, timeoutMs: run.timeoutMs });
    return { part: await partFrom([source]), missing: [] };
  }

  const files = await saveFiles(
    grp,
    holders.map(({ client }) => client),
    file,
    'files',
  );
  const missing = files.missing.map(
    ({ name, version, problem }) => `version ${version} of the file ${name}: ${problem}`,
  );
  return { part: await partFrom(holders), missing };
}

/** Returns the nodes recorded in this cluster's newest backup. Backups of other clusters in `dir` are ignored. */
async function earlierNodes(dir: string, asked: readonly AskedNode[]): Promise<readonly SavedNode[]> {
  const origins = asked.flatMap(({ logs }) =>
    logs.map(({ group, groupId }) => ({ group, ...defined({ origin: groupId }) })),
  );
  // Ignore errors here. `beginRun` later creates the directory, or reports what is wrong with it.
  const runs = await readRuns(dir).catch(() => []);
  const sameCluster = runs.filter(({ manifest }) => compareOrigins(origins, manifest?.parts ?? []) === 'same');
  return newestOf(sameCluster)?.manifest?.nodes ?? [];
}

interface ClusterBackup {
  readonly clients: readonly NodeClient[];
  readonly dir: string;
  /** How many complete runs of this cluster to keep, including the new one. `Infinity` deletes none. */
  readonly keep: number;
  readonly timeoutMs: number;
  readonly onPart: (part: SavedPart) => void;
  readonly onDeleted: (path: string) => void;
}

/**
 * Saves every group that one of the responding nodes has, and deletes the runs that are no longer needed. Returns the
 * new backup, with three more fields:
 * - `leftOut` describes data that this command never saves, such as the tracker's.
 * - `notLoaded` lists the groups of which only the checksums were verified.
 * - `others` lists the other runs that remain in the directory.
 * @throws GrpError BACKUP_NOTHING, or the error of a group that cannot be saved or loaded. Earlier backups are then
 *   unchanged.
 */
export async function saveCluster(
  grp: GrpCommand,
  { clients, dir, keep, timeoutMs, onPart, onDeleted }: ClusterBackup,
) {
  const { asked, census, leftOut } = await survey(clients);
  // Save the file store last. A client stores a file before the message or key that refers to it, so in this order no
  // saved message or key refers to a file that is too new to be in the backup.
  const groups = [...new Set(asked.flatMap((node) => node.groups))].toSorted(
    (a, b) => Number(a === filesGroup) - Number(b === filesGroup),
  );

  // `census` has all nodes of the cluster, including those that were not asked or are down. `missing` describes the
  // groups that they may hold and this run cannot save. `nodes` goes into the manifest, for the next run's check.
  const { nodes, missing } = coverageOf(census, groups, await earlierNodes(dir, asked));
  if (groups.length === 0) {
    const gaps = [...missing, ...leftOut].map((text) => `Left out ${text}.`).join(' ');
    throw cliError('BACKUP_NOTHING', { context: { url: asked[0]?.client.url ?? '' }, hint: gaps || undefined });
  }

  const draft = await beginRun(dir, Date.now(), onDeleted);
  try {
    const saved = [];
    for (const group of groups) {
      const one = await savePart(grp, group, asked, { path: draft.path, timeoutMs });
      saved.push(one);
      onPart(one.part);
      throwIfInterrupted(grp);
    }

    // Check the parts before the run gets its final name. From then on it can replace earlier runs, and a restore
    // prefers it.
    const parts = saved.map(({ part }) => part);
    const notLoaded = await checkCluster(grp, { path: draft.path, parts });
    throwIfInterrupted(grp);

    const backup = await draft.finish({
      roles: [...new Set(asked.flatMap(({ status }) => status.roles))],
      parts,
      missing: [...missing, ...saved.flatMap((one) => one.missing)],
      notes: [],
      nodes,
    });
    if (backup.missing.length === 0) {
      // The backup is good even if a node does not take note.
      const holders = asked.filter((node) => node.groups.length > 0);
      await Promise.allSettled(
        holders.map(({ client }) => client.ask(backupDoneRoute, {}, { timeoutMs: doneTimeoutMs })),
      );
    }
    return { ...backup, leftOut, notLoaded, others: await prune(dir, backup, keep, onDeleted) };
  } finally {
    await draft.close();
  }
}
