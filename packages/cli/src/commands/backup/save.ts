// Saves Raft groups and files of a running cluster.
import { rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { GrpError, sanitizeText } from '@grp/core';
import { filesGroup } from '@grp/core/judgement';
import { checkedBackup, raftFactsOf } from '@grp/node';
import { withQuery, type NodeClient, type NodeStatusDocument } from '../../client/http-client.ts';
import { backUpStore } from '../dfs/backup.ts';
import type { GrpCommand } from '../../frame/base.ts';
import { cliError } from '../../frame/errors.ts';
import { openBackupTarget, transfer } from '../../frame/transfer.ts';
import { isBuiltInRole } from '../../roles/names.ts';
import { raftGroupsOf } from '../raft/base.ts';
import { beginRun, fileOfGroup, finishRun, prune, type SavedPart } from './directory.ts';

/** The server gets this share of the timeout, so that it can report the reason of a timeout. */
const serverShare = 0.9;

const leftover = () => ['no backup was written', 'Earlier backups are unchanged. Run the command again.'] as const;

interface GroupBackup {
  readonly client: NodeClient;
  /** Undefined: the first one of the node. */
  readonly group: string | undefined;
  /** `-`: stdout. */
  readonly file: string;
  readonly timeoutMs: number;
}

/** Writes the backup of one Raft group, and checks it while it arrives. */
export async function saveGroup(grp: GrpCommand, { client, group, file, timeoutMs }: GroupBackup) {
  const { result: facts, path } = await transfer(
    grp,
    { label: group ?? file, open: () => openBackupTarget(file), leftover },
    async ({ signal, progress, write }) => {
      const query = { timeoutMs: Math.max(1, Math.floor(timeoutMs * serverShare)), group };
      const answer = await client.download(withQuery('/v1/raft/backup', query), { signal });
      let found: ReturnType<typeof raftFactsOf> | undefined;
      const checked = checkedBackup(answer as AsyncIterable<Buffer>, file, (part) => {
        found ??= raftFactsOf(file, part);
        progress.total = found.bytes;
      });
      for await (const bytes of checked) await write(bytes);
      return found ?? raftFactsOf(file, undefined);
    },
  );
  return { ...facts, path };
}

/** Writes the backup of the file store. */
export async function saveFiles(grp: GrpCommand, clients: readonly NodeClient[], file: string, label = file) {
  const { result, path } = await transfer(
    grp,
    { label, open: () => openBackupTarget(file), leftover },
    ({ signal, progress, write }) =>
      backUpStore({ clients, signal, write, onHead: ({ bytes }) => (progress.total = bytes) }),
  );
  return { ...result, path };
}

/** The part of `/v1/cluster/nodes` that says what other nodes store. */
interface ClusterNodes {
  readonly nodes: readonly {
    readonly name: string;
    readonly documents: { readonly 'node.status'?: NodeStatusDocument };
  }[];
}

/** The nodes that respond, the statuses of all nodes that they know, and the names of those without one. @throws GrpError if none responds */
async function survey(clients: readonly NodeClient[]) {
  const ask = async (client: NodeClient) => {
    const status = await client.get<NodeStatusDocument>('/v1/node/status');
    const cluster = await client.get<ClusterNodes>('/v1/cluster/nodes').catch((cause: unknown) => {
      if (cause instanceof GrpError && cause.kind === 'not-found') return undefined; // a node without the console
      throw cause;
    });
    return { client, status, others: cluster?.nodes ?? [] };
  };
  const asked = await Promise.allSettled(clients.map(ask));
  const nodes = asked.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
  if (nodes.length === 0) throw (asked[0] as PromiseRejectedResult).reason;
  const others = nodes.flatMap((node) => node.others);
  const all = [
    ...others.flatMap(({ documents }) => documents['node.status'] ?? []),
    ...nodes.map(({ status }) => status),
  ];
  const known = new Map(all.map((status) => [status.name, status]));
  const silent = new Set(others.flatMap(({ name }) => (known.has(name) ? [] : name)));
  return { nodes, known: [...known.values()], silent: [...silent] };
}

/** The data that a backup cannot have, or of which it cannot know, for people. */
function leftOutOf(known: readonly NodeStatusDocument[], silent: readonly string[]): readonly string[] {
  const trackers = known.flatMap(({ name, roles }) => (roles.includes('tracker') ? name : []));
  const unlisted = known.flatMap(({ roles, raftGroups }) =>
    raftGroups ? [] : roles.filter((role): boolean => !isBuiltInRole(role)),
  );
  return [
    ...(trackers.length === 0 ? [] : [`the tracker: copy "tracker" from the data directory of ${trackers.join(', ')}`]),
    ...[...new Set(unlisted)].map(
      (role) => `the role ${role} of an older release: use "grp raft backup --group ${role}"`,
    ),
    ...(silent.length === 0 ? [] : [`any role that runs only on nodes that do not respond: ${silent.join(', ')}`]),
  ].map((text) => sanitizeText(text));
}

/** Any server of a group has its whole state, so the next one is asked if one cannot give it. */
async function fromAny(clients: readonly NodeClient[], save: (client: NodeClient) => Promise<unknown>): Promise<void> {
  for (const [index, client] of clients.entries()) {
    try {
      await save(client);
      return;
    } catch (cause) {
      const mayWork = cause instanceof GrpError && (cause.kind === 'unreachable' || cause.kind === 'no-quorum');
      if (!mayWork || index === clients.length - 1) throw cause;
    }
  }
}

interface ClusterBackup {
  readonly clients: readonly NodeClient[];
  readonly dir: string;
  readonly timeoutMs: number;
  readonly onPart: (part: SavedPart) => void;
}

/**
 * Saves every group that one of the nodes has. `leftOut` names data that no backup contains, and `kept` the earlier
 * backups that this one does not replace.
 * @throws GrpError BACKUP_NOTHING, and the error of a group that cannot be saved; the directory is unchanged then
 */
export async function saveCluster(grp: GrpCommand, { clients, dir, timeoutMs, onPart }: ClusterBackup) {
  const { nodes, known, silent } = await survey(clients);
  const holders = (group: string) => nodes.filter(({ status }) => raftGroupsOf(status).includes(group));
  const namesOf = (group: string): string =>
    sanitizeText(known.flatMap((status) => (raftGroupsOf(status).includes(group) ? status.name : [])).join(', '));
  // The files come last, so that the backup has each file that a saved message or key refers to.
  const groups = [...new Set(known.flatMap(raftGroupsOf))].toSorted(
    (a, b) => Number(a === filesGroup) - Number(b === filesGroup),
  );
  const missing = groups
    .filter((group) => holders(group).length === 0)
    .map(
      (group) =>
        `${group === filesGroup ? 'the files' : `the Raft group ${group}`}: add one of ${namesOf(group)} to --node`,
    );
  const leftOut = leftOutOf(known, silent);
  if (missing.length === groups.length) {
    const others = [...missing, ...leftOut].map((text) => `Left out ${text}.`).join(' ');
    throw cliError('BACKUP_NOTHING', { context: { url: nodes[0]?.client.url ?? '' }, hint: others || undefined });
  }
  const at = new Date().toISOString();
  const draft = await beginRun(dir, at);
  try {
    const parts: SavedPart[] = [];
    for (const group of groups.filter((one) => holders(one).length > 0)) {
      const servers = holders(group).map(({ client }) => client);
      const file = join(draft, fileOfGroup(group));
      if (group === filesGroup) {
        const { missing: lost } = await saveFiles(grp, servers, file, 'files');
        missing.push(...lost.map(({ name, version, problem }) => `version ${version} of the file ${name}: ${problem}`));
      } else await fromAny(servers, (client) => saveGroup(grp, { client, group, file, timeoutMs }));
      const part = { group, file: fileOfGroup(group), bytes: (await stat(file)).size };
      parts.push(part);
      onPart(part);
      if (grp.interruption?.signal.aborted === true) throw grp.interruption.cutShort(...leftover());
    }
    const roles = [...new Set(nodes.flatMap(({ status }) => status.roles))];
    const backup = await finishRun(dir, draft, { at, roles, parts, missing });
    return { ...backup, leftOut, kept: await prune(dir, backup) };
  } finally {
    await rm(draft, { recursive: true, force: true });
  }
}
