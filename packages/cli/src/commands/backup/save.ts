// Saves Raft groups and files of a running cluster.
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { defined, GrpError } from '@grp/core';
import { filesGroup } from '@grp/core/judgement';
import { checkedBackup, raftFactsOf } from '@grp/node';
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

/** The server gets this share of the timeout, so that it can report the reason of a timeout. */
const serverShare = 0.9;

const leftover = () => ['no backup was written', 'Earlier backups are unchanged. Run the command again.'] as const;

function throwIfInterrupted({ interruption }: GrpCommand): void {
  if (interruption?.signal.aborted === true) throw interruption.cutShort(...leftover());
}

interface GroupBackup {
  readonly client: NodeClient;
  /** Undefined: the first one of the node. */
  readonly group: string | undefined;
  /** `-`: stdout. */
  readonly file: string;
  readonly timeoutMs: number;
}

/** @throws GrpError CLI_NODE_UNREACHABLE if the connection breaks */
async function* readBody({ url }: NodeClient, response: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  try {
    yield* response;
  } catch (cause) {
    throw cause instanceof GrpError ? cause : unreachable(url, cause as Error, true);
  }
}

/** Writes the backup of one Raft group, and checks it while it arrives. */
export async function saveGroup(grp: GrpCommand, { client, group, file, timeoutMs }: GroupBackup) {
  const { result: facts, path } = await transfer(
    grp,
    { label: group ?? file, open: () => openBackupTarget(file), leftover },
    async ({ signal, progress, write }) => {
      const query = { timeoutMs: Math.max(1, Math.floor(timeoutMs * serverShare)), group };
      const response = await client.download(withQuery('/v1/raft/backup', query), { signal });
      let found: ReturnType<typeof raftFactsOf> | undefined;
      const checked = checkedBackup(readBody(client, response), file, (part) => {
        found ??= raftFactsOf(file, part);
        progress.total = found.bytes;
      });
      for await (const bytes of checked) await write(bytes);
      return found ?? raftFactsOf(file, undefined);
    },
  );
  return { ...facts, path };
}

/** Any server of a group has its whole state, so the next one is asked if one cannot give it. Returns the one that did. */
async function saveFromAny(grp: GrpCommand, holders: readonly AskedNode[], backup: Omit<GroupBackup, 'client'>) {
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

/** The id of a group that was saved from these nodes; undefined unless they name only one, before and after. */
async function fetchOrigin(group: string, sources: readonly AskedNode[]): Promise<string | undefined> {
  const before = sources.map(({ logs }) => logs.find((log) => log.group === group));
  const after = await Promise.all(sources.map(({ client }) => groupStatus(client, group)));
  const [origin, ...others] = new Set([...before, ...after].flatMap((status) => status?.groupId ?? []));
  return others.length === 0 ? origin : undefined;
}

/** Saves one group into the directory of a run. */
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
    return { part: await partFrom([source]), missing: [], notes: [] };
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
  return { part: await partFrom(holders), missing, notes: files.notes };
}

/** The nodes in the last backup of this cluster. */
async function earlierNodes(dir: string, asked: readonly AskedNode[]): Promise<readonly SavedNode[]> {
  const origins = asked.flatMap(({ logs }) =>
    logs.map(({ group, groupId }) => ({ group, ...defined({ origin: groupId }) })),
  );
  const runs = await readRuns(dir).catch(() => []); // `beginRun` creates the directory, or says what is wrong with it
  const own = runs.filter(({ manifest }) => compareOrigins(origins, manifest?.parts ?? []) === 'same');
  return newestOf(own)?.manifest?.nodes ?? [];
}

interface ClusterBackup {
  readonly clients: readonly NodeClient[];
  readonly dir: string;
  /** So many complete runs of this cluster stay, including the new one. */
  readonly keep: number;
  readonly timeoutMs: number;
  readonly onPart: (part: SavedPart) => void;
  readonly onDeleted: (path: string) => void;
}

/**
 * Saves every group that one of the nodes has. `leftOut` names data that no backup contains, and `others` the runs that
 * stay in the directory.
 * @throws GrpError BACKUP_NOTHING, and the error of a group that cannot be saved or loaded; earlier backups are unchanged then
 */
export async function saveCluster(
  grp: GrpCommand,
  { clients, dir, keep, timeoutMs, onPart, onDeleted }: ClusterBackup,
) {
  const { asked, census, leftOut } = await survey(clients);
  // A client stores a file before the message or key that names it. So if the files come last, none of these is too new.
  const groups = [...new Set(asked.flatMap((node) => node.groups))].toSorted(
    (a, b) => Number(a === filesGroup) - Number(b === filesGroup),
  );
  const { nodes, missing } = coverageOf(census, groups, await earlierNodes(dir, asked));
  if (groups.length === 0) {
    const others = [...missing, ...leftOut].map((text) => `Left out ${text}.`).join(' ');
    throw cliError('BACKUP_NOTHING', { context: { url: asked[0]?.client.url ?? '' }, hint: others || undefined });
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

    // Before the run has its name: from then on, it replaces earlier runs, and a restore prefers it.
    const parts = saved.map(({ part }) => part);
    const notLoaded = await checkCluster(grp, { path: draft.path, parts });
    throwIfInterrupted(grp);

    const backup = await draft.finish({
      roles: [...new Set(asked.flatMap(({ status }) => status.roles))],
      parts,
      missing: [...missing, ...saved.flatMap((one) => one.missing)],
      notes: saved.flatMap((one) => one.notes),
      nodes,
    });
    return { ...backup, leftOut, notLoaded, others: await prune(dir, backup, keep, onDeleted) };
  } finally {
    await draft.close();
  }
}
