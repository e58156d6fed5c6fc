// The commands for taking a node out of service. An operator uses them in these situations:
// - `node check-stop`: before a restart. It reports whether the cluster can spare the node, and whether it can spare
//   the node's disk too. Each objection is called an "obstacle", and names the Raft group or role that needs the node.
// - `node retire`: before a running node is removed permanently. The node hands its Raft votes and stored files to
//   other nodes, and the command shows the progress.
// - `node forget`: after a node has been lost. The remaining nodes remove it from their groups.
// - `node set-aside`: when a stopped node has the data of a different Raft group from the one that the cluster runs.
//   The command moves that data to another directory, so that the node can join as a new server.
//
// The first three use the HTTP API of a running node. `set-aside` works directly on the data directory.
//
// Each command declares "traits" for the common code (frame/traits.ts):
// - `oneNode`: whether it concerns one particular node, and so must not fail over to another.
// - `shared`: the flags that may also come from `GRP_*` variables or the file in `GRP_CONFIG`. The user is warned of
//   such a value if it `selects` data, but not if it only `sets` an option.
import { setTimeout as sleep } from 'node:timers/promises';
import { GrpError, sanitizeText } from '@grp/core';
import { exitCodes, stopVerdict } from '@grp/core/internal';
import { isTooOld, nodeApi, timeText, type RetireDocument, type StopCheckDocument } from '@grp/node/api';
import { Args } from '@oclif/core';
import { clusterNodes } from '../../client/cluster-nodes.ts';
import type { NodeClient } from '../../client/http-client.ts';
import { command, GrpCommand, type GlobalFlags } from '../../frame/base.ts';
import { cliError } from '../../frame/errors.ts';
import { argument, list, text, toggle, verbatim } from '../../frame/flags.ts';
import { document, openProgress } from '../../frame/output.ts';
import { TransferProgress } from '../../frame/transfer.ts';

type RetireInput = { readonly name: string | undefined; readonly cancel: boolean };

const pollMs = 500;
/**
 * The minimum timeout of a single request. In `check-stop` and `retire`, `--timeout` limits how long the command keeps
 * polling, and a short value must not make one slow response fail the command.
 */
const responseTimeoutMsMin = 15_000;
const responseTimeoutMsOf = ({ timeout }: GlobalFlags): number => Math.max(responseTimeoutMsMin, timeout ?? 0);
/**
 * Starts or cancels a retirement, or polls it by repeating the request. The timeout is passed explicitly, because the
 * default timeout of this route would otherwise override that of the client.
 */
const askToRetire = (client: NodeClient, input: RetireInput, leftMs: number): Promise<RetireDocument> =>
  client.ask(nodeApi.retire, input, { timeoutMs: Math.max(responseTimeoutMsMin, Math.ceil(leftMs)) });
/**
 * A node may be unable to tell whether its retirement can finish, for example while a group has no leader. Without
 * `--timeout`, `retire` gives up once that has lasted this long, which is longer than an election takes.
 */
const unknownMs = 15_000;

const nameArgument = Args.string({
  description: 'name of the node (default: the node that the command connects to)',
  ignoreStdin: true,
});
const safe = (words: string): string => sanitizeText(words, { lengthMax: 1_000 });

/** Sums up the two verdicts, on stopping the node and on giving up its disk. Each is `yes`, `no` or `unknown`. */
function verdictText({ name, obstacles }: StopCheckDocument): string {
  const stop = stopVerdict(obstacles, 'stop');
  if (stop !== 'yes') {
    return stop === 'no' ? `Do not stop ${name} now.` : `It is not known whether ${name} may be stopped.`;
  }
  const disk = {
    yes: 'and its disk may be given up',
    no: 'but keep its disk',
    unknown: 'but keep its disk: it may be needed',
  };
  return `${name} may be stopped, ${disk[stopVerdict(obstacles, 'discard-disk')]}.`;
}

/**
 * Implements `--ignore`: drops the obstacles of the named groups and roles, and recomputes the verdicts. An obstacle's
 * field `of` is the name of its group or role.
 */
function withoutIgnored(response: StopCheckDocument, names: readonly string[] = []): StopCheckDocument {
  if (names.length === 0) return response;
  const obstacles = response.obstacles.filter(({ of }) => !names.includes(of));
  const [stop, discardDisk] = [stopVerdict(obstacles, 'stop'), stopVerdict(obstacles, 'discard-disk')];
  const checked = response.checked?.filter((group) => !names.includes(group)) ?? [];
  return {
    ...response,
    mayStop: stop === 'yes',
    mayDiscardDisk: discardDisk === 'yes',
    stop,
    discardDisk,
    checked,
    obstacles,
  };
}

/** Warns about data that was set aside on the disk, which is lost if the operator gives the disk up. */
function setAsideLines({ setAside = [] }: Pick<StopCheckDocument, 'setAside'>): readonly string[] {
  return setAside.map((folder) => safe(`  The data that was set aside in ${folder} goes with the disk.`));
}

/** Formats the result of `check-stop`. An obstacle's `waitMs` estimates when it will go away by itself. */
function checkText(response: StopCheckDocument): string {
  const { mayStop, obstacles } = response;
  // If the node must keep running, show only the reasons for that. Otherwise, show why its disk is still needed.
  const shown = obstacles.filter(({ against }) => mayStop || against === 'stop');
  const reasons = shown.map(
    ({ of, reason, waitMs }) => `  ${of}: ${reason}${waitMs === null ? '' : ` (about ${timeText(waitMs)})`}`,
  );
  return [
    ...[verdictText(response), ...reasons].map(safe),
    ...(response.mayDiscardDisk ? setAsideLines(response) : []),
  ].join('\n');
}

/** How long `check-stop` waits for the releases of the nodes. */
const releasesTimeoutMs = 3_000;

/**
 * Returns the nodes whose release is too old to work beside this one. They are no obstacle, because a node has to be
 * stopped to be upgraded. The list is empty if the asked node cannot report on the others.
 */
async function findOldNodes(client: NodeClient): Promise<readonly { name: string; version: string }[]> {
  const cluster = await clusterNodes(client, AbortSignal.timeout(releasesTimeoutMs)).catch(() => undefined);
  return (cluster?.nodes ?? []).flatMap(({ name, documents }) => {
    const version = documents['node.status']?.version;
    return version !== undefined && isTooOld(version) ? { name, version } : [];
  });
}

const NodeCheckStop = command(GrpCommand, {
  summary: nodeApi.checkStop.summary,
  description: `The answer is yes, no or unknown. Exits with code 7 unless the answer is yes. With --disk, it also exits with code 7 if the disk may still be needed.
The answer assumes that you stop only this node. In a rolling upgrade, check again before you stop the next node. The command also names the nodes whose release is too old for a rolling upgrade.`,
  examples: {
    'Check before you restart this node': 'grp node check-stop',
    'Wait until the disk of another node is no longer needed': 'grp node check-stop server2 --disk --wait',
  },
  args: { name: nameArgument },
  flags: {
    disk: toggle('also check whether the disk of the node can be discarded'),
    wait: toggle('keep checking until the answer is yes, or --timeout has passed (default: no limit)'),
    ignore: list('groups and roles to ignore because you are removing them, named as in the output', 'NAME'),
  },
  oneNode: ({ args }) => args.name === undefined,
  shared: { sets: ['disk', 'wait', 'ignore'] },
  async run({ args, flags }) {
    const client = await this.client({ ...flags, timeout: undefined }, responseTimeoutMsOf(flags));
    // Without `--wait`, the deadline has already passed, so the loop runs once. `--timeout 0` means no limit.
    const deadline = flags.wait ? performance.now() + (flags.timeout || Infinity) : 0;
    for (;;) {
      const response = withoutIgnored(await client.ask(nodeApi.checkStop, { name: args.name }), flags.ignore);
      const isAllowed = flags.disk ? response.mayDiscardDisk : response.mayStop;
      if (isAllowed || performance.now() >= deadline) {
        if (!isAllowed) process.exitCode = exitCodes['no-quorum'];
        const oldNodes = await findOldNodes(client);
        const warnings = oldNodes.map(({ name, version }) =>
          safe(
            `Warning: ${name} runs ${version}, which is too old to work beside this release. Upgrade it one release at a time, or stop all nodes.`,
          ),
        );
        const report = { ...response, ...(oldNodes.length > 0 && { oldNodes }) };
        return this.show(report, () => [checkText(response), ...warnings].join('\n'));
      }
      await sleep(pollMs);
    }
  },
});

/**
 * Sends the first retire request, and returns the response together with a client of the retiring node. Only that node
 * accepts the request. If a different node was asked, this looks up the right HTTP address with `checkStop` and sends
 * the request there.
 */
async function askRetiring(grp: GrpCommand, flags: GlobalFlags, input: RetireInput) {
  const client = await grp.client({ ...flags, timeout: undefined }, responseTimeoutMsOf(flags));
  try {
    return { client, response: await askToRetire(client, input, responseTimeoutMsOf(flags)) };
  } catch (cause) {
    if (!(cause instanceof GrpError) || cause.code !== 'NODE_NOT_THIS_ONE') throw cause;
    const { http } = await client.ask(nodeApi.checkStop, { name: input.name });
    if (http === null) throw cause;
    const other = await grp.clientAt(`${new URL(client.url).protocol}//${http}`, responseTimeoutMsOf(flags), flags);
    return { client: other, response: await askToRetire(other, input, responseTimeoutMsOf(flags)) };
  }
}

/** Describes what remains to be done before the node has retired. */
function remainingText({ votesLeft, filesLeft, waitsFor }: RetireDocument): string {
  const parts = [votesLeft > 0 && 'it still votes', filesLeft > 0 && `files left: ${filesLeft}`, ...waitsFor];
  return safe(parts.filter((part) => part !== false).join('; '));
}

/** Opens the display of a retirement's progress, which starts with the node's `first` response. */
async function openRetireProgress(grp: GrpCommand, first: RetireDocument) {
  const name = safe(first.name);
  const display = await openProgress(!grp.jsonEnabled());
  // The bar must not draw itself, because `show` draws its text together with a second line.
  const bar = new TransferProgress({ name, progress: { ...display, show: () => {} }, total: first.bytesLeft });
  let movedBytes = 0;
  let lastWaitsFor = '';
  return {
    show(response: RetireDocument): void {
      display.show([bar.total === 0 ? name : bar.text(), remainingText(response)].join('\n'));
      const waitsFor = safe(response.waitsFor.join('; '));
      // Notes appear only if stderr is not a terminal, where they take the place of the progress display.
      if (waitsFor !== lastWaitsFor && waitsFor !== '') display.note(`Waiting: ${waitsFor}`);
      lastWaitsFor = waitsFor;
    },
    /** The node reports only the bytes that are left. That number can also grow, so the total is recomputed. */
    countMoved(before: RetireDocument, after: RetireDocument): void {
      const bytes = Math.max(0, before.bytesLeft - after.bytesLeft);
      movedBytes += bytes;
      bar.total = movedBytes + after.bytesLeft;
      bar.add(bytes);
    },
    close: (): void => display.close(),
  };
}

/** Repeats the request until the node is no longer retiring or the time is up, and returns the last response. */
async function retire(grp: GrpCommand, flags: GlobalFlags, input: RetireInput): Promise<RetireDocument> {
  const deadline = performance.now() + (flags.timeout || Infinity);
  let lastKnownAt = performance.now();
  const { client, response: first } = await askRetiring(grp, flags, input);
  const progress = await openRetireProgress(grp, first);
  let response = first;
  try {
    while (response.state === 'retiring' && performance.now() < deadline) {
      // Without `--timeout`, give up once the node has been unable to tell for `unknownMs` whether it can retire.
      if (response.isUnknown !== true || flags.timeout !== undefined) lastKnownAt = performance.now();
      else if (performance.now() - lastKnownAt >= unknownMs) break;
      progress.show(response);

      await sleep(pollMs);
      const next = await askToRetire(client, input, Math.min(deadline - performance.now(), responseTimeoutMsOf(flags)));
      progress.countMoved(response, next);
      response = next;
    }
    return response;
  } finally {
    progress.close();
  }
}

const NodeRetire = command(GrpCommand, {
  summary: nodeApi.retire.summary,
  description: `Run this on the host of the node, or give its HTTP address with --node. The command waits until the cluster no longer needs the node or its disk. You can then stop the node. Until it restarts, the node is not made a Raft voter again and receives no new files.
If no other node can take over its votes and files, the command waits until you start one. The node continues to retire even after Ctrl-C or exit code 7.
Exits with code 7 when --timeout has passed. Without --timeout, it does so if the node cannot tell for 15s whether it can retire, for example because a group has no leader.`,
  examples: {
    'Retire this node before you remove its host': 'grp node retire',
    'Retire the third node of the local cluster': 'grp node retire n3',
    'Cancel the retirement': 'grp node retire n3 --cancel',
  },
  args: { name: nameArgument },
  flags: { cancel: toggle('cancel the retirement, so that the node can vote and store files again') },
  oneNode: ({ args }) => args.name === undefined,
  shared: { sets: ['cancel'] },
  async run({ args, flags }) {
    const response = await retire(this, flags, { name: args.name, cancel: flags.cancel });
    const name = safe(response.name);
    if (response.state === 'retiring') process.exitCode = exitCodes['no-quorum'];
    const texts = {
      retired: [`${name} has retired. You can stop it, and give up its disk.`, ...setAsideLines(response)].join('\n'),
      retiring: `${name} has not retired yet: ${remainingText(response)}.`,
      cancelled: `${name} takes votes and files again.`,
    };
    return this.show(response, () => texts[response.state]);
  },
});

const NodeForget = command(GrpCommand, {
  summary: nodeApi.forget.summary,
  description: `Use this for a host that will not return. No data is deleted, and a node with this name and an empty directory can join later.
A multicast group without a majority stays blocked unless you add --declare-dead and connect to a node with the role gms. First make sure that the lost node has really stopped. If it is still running behind a network partition, you get two groups (split brain).
Exits with code 6 if the node is still running, and with code 7 if a group may still list it. The output says why.`,
  examples: {
    'Forget a host that is lost': 'grp node forget server3',
    'Unblock a multicast group that has lost its majority': 'grp node forget server2 --declare-dead',
    'Print JSON for a script': 'grp node forget n3 --json',
  },
  args: { name: argument('name of the node') },
  flags: {
    'declare-dead': toggle(
      'let a blocked multicast group continue without the node; causes a split brain if the node is still running',
    ),
  },
  oneNode: false,
  async run({ args, flags }) {
    const input = { name: args.name, declareDead: flags['declare-dead'] };
    const response = await this.request(nodeApi.forget, input, flags);
    // `removed` lists the groups that have removed the node, and `left` those that may still have it.
    const { name, removed, left, warnings = [] } = response;
    if (left.length > 0) process.exitCode = exitCodes['no-quorum'];
    const lines = [
      ...(removed.length === 0 ? [] : [`${name} is removed from ${removed.join(', ')}.`]),
      left.length === 0
        ? `${name} is forgotten. Remove it from --join and the cluster file, too.`
        : `${name} is not forgotten yet.`,
      ...left.map(({ group, reason }) => `  ${group}: ${reason}`),
      ...warnings.map(({ reason }) => `Warning: ${reason}.`),
    ];
    return this.show(response, () => lines.map(safe).join('\n'));
  },
});

const NodeSetAside = command(GrpCommand, {
  summary: "Move a node's Raft data aside, so that it can join as a new server",
  description: `Use this if a node is not ready because its data belongs to a different Raft group from the one that the cluster runs. Stop the node first. At its next start with --join, it joins as a new server.
The data is moved to a new directory, not deleted. To read it, start a standalone node with that directory as --data-dir, and read with --local, as in "grp dfs ls --local".`,
  examples: {
    'Set aside the data of a node that first ran on its own': 'grp node set-aside --data-dir /var/lib/grp',
    'Set aside only its key-value store': 'grp node set-aside --data-dir /var/lib/grp --group kv',
  },
  flags: {
    'data-dir': verbatim('data directory of the node, which must not be running', 'DIR'),
    group: text('Raft group: chat, dfs-meta, kv, raft or a custom role (default: all)', 'NAME'),
    'keep-files': toggle(
      'leave the stored files in place, for a group that "raft recover" has recovered on another node',
    ),
  },
  oneNode: false,
  shared: { sets: ['data-dir', 'keep-files'], selects: ['group'] },
  async run({ flags }) {
    const dataDir = flags['data-dir'];
    if (dataDir === undefined) throw cliError('RECOVERY_DATA_DIR_NEEDED');
    const { setAside } = await import('@grp/node/internal');
    const { groups, folder } = await setAside({ dataDir, group: flags.group, keepFiles: flags['keep-files'] });
    const kept = flags['keep-files'] ? ' It also keeps the content of all stored files, until you delete it.' : '';
    return this.show(
      document('grp.node.set-aside/1', { dataDir, groups, folder }),
      () => `Moved ${groups.join(', ')} to ${folder}.${kept}\nStart the node with --join: it joins as a new server.`,
    );
  },
});

export const departureCommands = {
  'node:check-stop': NodeCheckStop,
  'node:retire': NodeRetire,
  'node:forget': NodeForget,
  'node:set-aside': NodeSetAside,
};
