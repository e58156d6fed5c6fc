// The `grp raft` commands, with which an operator inspects, changes and repairs the Raft groups of a cluster.
//
// Some commands talk to running nodes over the HTTP API:
// - `status`, `add`, `promote`, `demote`, `remove`, `transfer`, `snapshot` and `verify` each send a request of
//   `raftApi`. All but `add` are generated from their route by `buildCommand`. Requests that change the group's
//   membership or its leader are sent to the leader (base.ts).
// - `backup` saves the state of one group to a file.
// - `map` reads and writes the small replicated map that demonstrates Raft.
//
// The others work directly on a data directory. Except for `log`, they need its node to be stopped:
// - `recover` restarts a group from one surviving server, after the majority has been lost permanently.
// - `refill` moves away the data of a server whose state differs from the majority's, so that it fetches a new copy.
// - `restore` creates a new group from a backup.
// - `fork` turns copies of data directories into a separate cluster.
// - `log` prints the write-ahead log.
//
// `@grp/node` does the work on the files. This file checks the flags, asks for confirmation before data is given up,
// and tells the operator what to do next.
//
// Each replicated role of a node, such as kv or chat, has a Raft group of its own, and a "server" is one node's member
// of one group. `filesGroup` holds the metadata of the file store (the role dfs). A recovered, restored or forked group
// gets a new "lineage", a tag that keeps the servers of the old group from joining it.
//
// Each command declares "traits" for the common code (frame/traits.ts):
// - `oneNode`: whether it concerns one particular node, and so must not fail over to another.
// - `shared`: the flags that may also come from `GRP_*` variables or the file in `GRP_CONFIG`. The user is warned of
//   such a value if it `selects` or `deletes` data, but not if it only `sets` an option.
// - `onlyPrints`: whether it may exit when stdout is closed.
import { createInterface } from 'node:readline/promises';
import { sanitizeText } from '@grp/core';
import { nodeOfServer, defined, escapeName, exitCodes, shellWord, filesGroup, roleOfGroup } from '@grp/core/internal';
import { bytesText, raftApi, raftStatusText } from '@grp/host/api';
import type { SurvivorFacts, LoggedEntry } from '@grp/node/internal';
import { invocation, cliError, usageError } from '../../frame/errors.ts';
import { backupTimeoutMs } from '../backup/index.ts';
import { command, dirOf, GrpCommand } from '../../frame/base.ts';
import { argument, optionalArgument, text, toggle, verbatim, whole } from '../../frame/flags.ts';
import { TransferProgress } from '../../frame/transfer.ts';
import { document, entryText, openProgress } from '../../frame/output.ts';
import { buildCommand } from '../../frame/route-command.ts';
import { withDefaultPort } from '../../frame/values.ts';
import { nodeFiles, requireNode, requireState } from '../../client/cluster-state.ts';
import { isBuiltInRole } from '../../roles/names.ts';
import { groupFlag, groupsLeftOut, RaftCommand, sayLeftOut, type RaftFlagValues } from './base.ts';

/** How the user invokes this program, for the commands that the output suggests. */
const grp = invocation();

/** The only server of a group that has just been restored, recovered or imported. */
interface FirstServer {
  readonly group: string;
  /** The name of the server's node. */
  readonly name: string;
  readonly dataDir: string;
}

/**
 * Returns the instructions for growing a group from its first server back to three. The suggested commands name the
 * roles of all groups in the data directory, not only that of `group`.
 */
export async function nextStepsText({ group, name, dataDir }: FirstServer): Promise<string> {
  const { listGroups } = await import('@grp/host/internal/raft');
  const roles = [...new Set([group, ...(await listGroups(dataDir))])].map(roleOfGroup);
  // The group of a user-defined role is named after the role, but `--role` needs its file or package. That is not known
  // here, so print a placeholder.
  const roleList = roles.map((role) => (isBuiltInRole(role) ? role : 'FILE_OF_THE_ROLE')).join(',');
  // A put needs a majority of the replicas, three by default, which a single file server cannot provide.
  const replicasFlag = group === filesGroup ? ' --dfs-replicas 1' : '';
  return [
    'Next:',
    `1. Start this server with its usual addresses and key, this directory and this name${replicasFlag && '. When others have joined, leave out --dfs-replicas 1 again, and run "grp dfs setrep 3"'}:`,
    `   ${grp} node start --role swim,${roleList} --name ${shellWord(name)} --data-dir ${shellWord(dataDir)}${replicasFlag}`,
    `2. Start two others with EMPTY directories. They fetch the state and vote by themselves:`,
    `   ${grp} node start --role swim,${roleList} --name OTHER --data-dir EMPTY --join HOST:PORT`,
    `3. Wait until all three vote:`,
    `   ${grp} top`,
  ].join('\n');
}

const RaftBackup = command(GrpCommand, {
  summary: 'Back up a running Raft group (chat, kv, raft)',
  description: `The backup contains everything that was acknowledged before the command started, including private messages and password hashes. Only you can read the file. The group keeps working during the backup.
To check the backup: grp raft restore FILE --check
To back up all groups and the stored files: grp backup DIR`,
  examples: {
    'Back up the chat': 'grp raft backup chat.backup --group chat',
    'Back up a remote server, and send the backup to another host':
      'grp raft backup - --node http://10.0.0.1:7953 | ssh backup "cat > chat.backup"',
  },
  args: { file: argument('file to write, or - for stdout') },
  flags: groupFlag,
  oneNode: false,
  shared: { selects: ['group'] },
  async run({ args, flags }) {
    if (args.file === '-' && this.jsonEnabled()) throw cliError('DFS_STDOUT_TAKEN');
    const { saveGroup } = await import('../backup/save.ts');
    const client = await this.client(flags, backupTimeoutMs);
    const request = { client, group: flags.group, file: args.file, timeoutMs: flags.timeout ?? backupTimeoutMs };
    const { path, group, index, term, bytes, at, server } = await saveGroup(this, request);
    // Without `--group`, only the node's default group has been saved. Tell the user about its other groups.
    const leftOut = await groupsLeftOut(this, flags, ` To save all: ${grp} backup DIR`);
    if (args.file === '-') return undefined;
    return this.show(
      document('grp.raft.backup/1', { path, group, index, term, bytes, at, server, ...leftOut }),
      () =>
        `${path}: the group ${group} up to entry ${index}, ${bytesText(bytes)}, complete and checked by its checksums.`,
    );
  },
});

const RaftRecover = command(GrpCommand, {
  summary: 'LAST RESORT: recover from one server after the majority is permanently lost',
  description: `Use this only if so many servers have lost their disks that the rest can never form a majority again. If the lost servers can return, start them instead, which loses no data. The command also lets the only server of a group continue without the corrupt part of its log. It cannot recover the group of a custom role, so restore such a group from a backup with "grp raft restore".

WHAT MAY BE LOST: commands that other servers acknowledged but this server had not received yet, usually those from just before the failure.

The command refuses to run if a leader of the old group responds, or if a running server has more data. If the cluster has a key, it needs --key-file to check this. Never use it to make a staging copy, because the old group stops permanently when it meets the new one. Use "grp raft fork" for that.

1. Stop all remaining servers. Make sure that the lost ones cannot start again with their old data.
2. Run this command on each remaining server, and do not confirm. Choose the server with the highest term, and among those the one with the highest entry number.
3. Run the command again on the chosen server, and confirm.

Then run "grp node set-aside --group GROUP --keep-files" on the other servers, and start them. They join as new servers. Servers with old data can never join the new group.`,
  examples: {
    'Show what this server has, and ask before changing anything':
      'grp raft recover --data-dir /var/lib/grp --group chat',
    'Skip the confirmation, in a script':
      'grp raft recover --data-dir /var/lib/grp --group dfs-meta --accept-data-loss',
  },
  flags: {
    'data-dir': verbatim('data directory of this server, which must not be running', 'DIR'),
    group: text('Raft group: chat, dfs-meta, kv or raft; required if the directory has more than one', 'NAME'),
    'key-file': verbatim('file with the cluster key; required if the cluster has one', 'FILE'),
    'accept-data-loss': toggle('do not ask for confirmation'),
  },
  oneNode: false,
  shared: { sets: ['data-dir', 'key-file'], selects: ['group'], deletes: ['accept-data-loss'] },
  async run({ flags }) {
    const dataDir = flags['data-dir'];
    if (dataDir === undefined) throw cliError('RECOVERY_DATA_DIR_NEEDED');
    const { goOnFromSurvivor } = await import('@grp/node/internal');
    // `goOnFromSurvivor` inspects the directory, and calls `confirm` before it changes anything. Throwing cancels it.
    const confirm = async (facts: SurvivorFacts): Promise<void> => {
      this.say(factsText(facts));
      if (!flags['accept-data-loss']) await confirmByGroupName(this, facts);
    };
    const continued = await goOnFromSurvivor({
      dataDir,
      group: flags.group,
      keyFile: flags['key-file'],
      confirm,
    });
    const { group, id, voters, lastIndex, lastTerm, lineage, lost, logKeptIn, contentKeptIn } = continued;
    const details = defined({ lost, logKeptIn, contentKeptIn });
    const recovered = { dataDir, group, id, lastIndex, lastTerm, formerVoters: voters, lineage, ...details };
    const steps = await nextStepsText({ group, name: nodeOfServer(id), dataDir });
    return this.show(
      document('grp.raft.recover/1', recovered),
      () => `The group ${group} now has one server, ${id}.\n${steps}`,
    );
  },
});

const RaftRefill = command(GrpCommand, {
  summary: 'Replace a replica that differs from the others',
  description: `Use this if a node is not ready because its state differs from that of the majority. The majority can be wrong, so first find out which replica is right.
Stop the node first. The command shows what will be lost, asks for confirmation, and moves the group's data to a new directory. At its next start with --join, the node fetches the state from the other servers.`,
  examples: {
    'Ask before changing anything': 'grp raft refill --data-dir /var/lib/grp --group kv',
    'Skip the confirmation, in a script': 'grp raft refill --data-dir /var/lib/grp --group kv --accept-data-loss',
  },
  flags: {
    'data-dir': verbatim('data directory of the node, which must not be running', 'DIR'),
    group: text('Raft group: chat, dfs-meta, kv, raft or a custom role', 'NAME'),
    'accept-data-loss': toggle('do not ask for confirmation'),
  },
  oneNode: false,
  shared: { sets: ['data-dir'], selects: ['group'], deletes: ['accept-data-loss'] },
  async run({ flags }) {
    const { group, 'data-dir': dataDir } = flags;
    if (dataDir === undefined) throw cliError('RECOVERY_DATA_DIR_NEEDED');
    if (group === undefined) throw usageError('Name the group with --group.');
    // `setAside` moves the group's data to another directory, so that the node next starts without it.
    const { setAside } = await import('@grp/node/internal');
    const files =
      group === filesGroup ? ' Its replicas of the files go, too: a file without another replica is then lost.' : '';
    this.say(
      `This gives up the replica of the group ${group} in ${dataDir}: the effect of every command that only this server has applied correctly.${files}\nUntil the node has joined again, the group has one replica fewer, and the other servers must keep a majority. The old data is moved, not deleted.`,
    );
    if (!flags['accept-data-loss']) {
      await confirmByGroupName(this, { group }, 'What only this server has will leave the group.');
    }
    const { folder } = await setAside({ dataDir, group });
    return this.show(
      document('grp.raft.refill/1', { dataDir, group, folder }),
      () => `Moved ${group} to ${folder}.\nStart the node with --join: it gets the state of the others.`,
    );
  },
});

/**
 * Asks the operator to confirm a loss of data by typing the name of the group.
 * @throws GrpError RECOVERY_NOT_CONFIRMED if the answer differs, if stdin is not a terminal, or with `--json`
 */
async function confirmByGroupName(
  grp: GrpCommand,
  { group }: Pick<SurvivorFacts, 'group'>,
  loss = 'Data that this server cannot read or never had will be lost.',
): Promise<void> {
  if (grp.jsonEnabled() || !process.stdin.isTTY) throw cliError('RECOVERY_NOT_CONFIRMED', { context: { group } });
  const lines = createInterface({ input: process.stdin, output: process.stderr });
  try {
    const typed = await lines.question(`${loss} To continue, type the name of the group (${group}): `);
    if (typed.trim() !== group) throw cliError('RECOVERY_NOT_CONFIRMED', { context: { group } });
  } finally {
    lines.close();
  }
}

/**
 * Describes what the surviving server has and what a recovery would lose. `raft recover` shows this first.
 * - `isCut`: the log has corrupt entries after `lastIndex`. `lost` is set if that is more than a torn last write.
 * - `silent`: the addresses of the old group's servers that did not respond.
 */
function factsText(facts: SurvivorFacts): string {
  const { group, id, voters, learners, lastIndex, lastTerm, isCut, lost, logKeptIn, contentKeptIn } = facts;
  const { silent } = facts;
  const others = voters.filter((voter) => voter !== id);
  return [
    `${id} has the group ${group} up to term ${lastTerm}, entry ${lastIndex}${isCut ? '; what came after it cannot be read' : ''}.`,
    `Voters were ${voters.join(', ')}${learners.length === 0 ? '' : `; learners ${learners.join(', ')}`}.`,
    ...(lost === undefined
      ? []
      : [
          `Corrupt: ${lost.files.join(', ')}.`,
          `WARNING: if you continue, you give up ${lost.entries}, with all writes in them.`,
        ]),
    ...(logKeptIn === undefined ? [] : [`The old log stays in ${logKeptIn} until you delete it.`]),
    ...(contentKeptIn === undefined ? [] : [`The content of all files stays in ${contentKeptIn} until you delete it.`]),
    ...(others.length === 0 && lost === undefined ? ['It is the only voter: just start it. Nothing is lost.'] : []),
    ...(others.length === 0
      ? []
      : [
          `WARNING: what was acknowledged by ${others.join(', ')} and is not here is LOST if you continue. They can never rejoin.`,
        ]),
    ...(silent === undefined
      ? []
      : [
          `Nobody responds at ${silent.join(', ')}. If the old group still runs, it stops permanently when it meets this one. For a copy beside a running cluster, use: ${grp} raft fork --single-copy`,
        ]),
  ].join('\n');
}

const RaftRestore = command(GrpCommand, {
  summary: 'Create a new Raft group from a backup, or check a backup',
  description: `Writes the backup into the empty data directory of one server. Then start that server, and let the other servers join with empty directories. The servers can have new names and addresses. Servers of the old group cannot join.
Changes made after the backup are lost. Chat users stay logged in.`,
  examples: {
    'Check the backup': 'grp raft restore chat.backup --check',
    'Restore the backup; the output shows the next steps':
      'grp raft restore chat.backup --data-dir /var/lib/grp --name server1',
  },
  args: { file: argument('a file that "raft backup" wrote') },
  flags: {
    check: toggle('verify the checksums and show what the file contains, without restoring it'),
    'data-dir': verbatim('data directory of the first server of the new group', 'DIR'),
    name: text('name of this server', 'NAME'),
    as: text('give the group this name, to move a backup of openRaft into a role of your own', 'GROUP'),
  },
  oneNode: false,
  shared: { sets: ['data-dir', 'name'], selects: ['check'] },
  async run({ args, flags }) {
    const { file } = args;
    const { 'data-dir': dataDir, name } = flags;
    const { checkBackup, restoreGroup } = await import('@grp/node/internal');
    const display = await openProgress(!this.jsonEnabled() && process.stderr.isTTY);
    let progress: TransferProgress | undefined;
    let reportedBytes = 0;
    // The callback receives running totals, whereas `progress.add` takes increments.
    const onProgress = (done: number, total: number): void => {
      progress ??= new TransferProgress({ name: file, progress: display, total });
      progress.add(done - reportedBytes);
      reportedBytes = done;
    };
    try {
      if (flags.check) {
        const { group, index, term, bytes, at, server } = await checkBackup(file, onProgress);
        display.close();
        return this.show(
          document('grp.raft.backup-check/1', { file, group, index, term, bytes, at, server }),
          () => `${file} is whole: the group ${group} up to entry ${index}, ${bytesText(bytes)}, taken at ${at}.`,
        );
      }
      if (dataDir === undefined || name === undefined) throw cliError('RECOVERY_FIRST_SERVER_NEEDED');
      const { group, index, bytes, at, lineage } = await restoreGroup({
        file,
        dataDir,
        name,
        group: flags.as,
        onProgress,
      });
      display.close();
      const restored = { dataDir, name, group, index, bytes, at, lineage };
      const steps = await nextStepsText({ group, name, dataDir });
      return this.show(document('grp.raft.restore/1', restored), () =>
        [`${dataDir} holds the group ${group} as it was at ${at}, up to entry ${index}.`, steps].join('\n'),
      );
    } finally {
      display.close();
    }
  },
});

const lackedFilesShownMax = 20;

/**
 * Returns the result of `raft fork`, with the next steps.
 * @param lackedFiles with `--single-copy`, the stored files whose content this copy lacks. Otherwise undefined.
 */
function forkText(groups: readonly string[], label: string, lackedFiles: readonly string[] | undefined): string {
  const [forked, flag] = [`Forked ${groups.join(', ')}.`, `--label ${shellWord(label)}`];
  if (lackedFiles === undefined) return `${forked} Do the same on the other copies, and start each with ${flag}.`;
  // As in `nextStepsText`, a single file server can accept a put only with `--dfs-replicas 1`.
  const replicasFlag = groups.includes(filesGroup) ? ' --dfs-replicas 1' : '';
  return [
    `${forked} This server is the only voter. Start it with ${flag}${replicasFlag}, and without the --join of the original.`,
    ...(lackedFiles.length === 0 ? [] : [`This copy lacks content of ${lackedFiles.length} files (--json lists all):`]),
    ...lackedFiles.slice(0, lackedFilesShownMax).map((name) => `  ${escapeName(name)}`),
  ].join('\n');
}

const RaftFork = command(GrpCommand, {
  summary: 'Turn copied data directories into a separate cluster',
  description: `Use this, for example, to create a staging cluster from production disks. Run the command on each copy, with the same label. Then start the copies with this label and their own --join. They keep their data, forget the addresses of the old cluster, and can never connect to it.
Copy the disks of all voters while they are stopped, or take snapshots at the same moment. If you have only one copy, add --single-copy. Its server then becomes the only voter, and the command lists the stored files that the copy lacks.`,
  examples: {
    'Run this on each staging host': 'grp raft fork --data-dir /var/lib/grp --label staging',
    'Fork from a single copy, and print JSON':
      'grp raft fork --data-dir /var/lib/grp --label staging --single-copy --json',
  },
  flags: {
    'data-dir': verbatim('copied data directory, whose node must not be running', 'DIR'),
    label: text('label of the new cluster', 'LABEL'),
    'single-copy': toggle('fork from this copy alone, and make its server the only voter'),
  },
  oneNode: false,
  shared: { sets: ['data-dir', 'label'], deletes: ['single-copy'] },
  async run({ flags }) {
    const { 'data-dir': dataDir, label } = flags;
    if (dataDir === undefined) throw cliError('RECOVERY_DATA_DIR_NEEDED');
    if (label === undefined) throw usageError('Say which label the new cluster has: --label.');
    const { forkGroups } = await import('@grp/node/internal');
    const { groups, lineage, lackedFiles } = await forkGroups({ dataDir, label, singleCopy: flags['single-copy'] });
    const forked = { dataDir, label, groups, lineage, ...(lackedFiles && { lackedFiles }) };
    return this.show(document('grp.raft.fork/1', forked), () => forkText(groups, label, lackedFiles));
  },
});

const mapTypes = ['get', 'put', 'delete', 'compare-and-set'] as const;

const RaftMap = command(GrpCommand, {
  summary: 'Read or change the small replicated map of the role raft',
  description:
    'The map is a demonstration of Raft. Applications should use "grp kv" instead. To make a change, the command must be able to reach the HTTP API of the leader. Exits with code 3 if get finds no value, and with code 6 if compare-and-set finds a different value from the expected one.',
  examples: {
    'Write a key': 'grp raft map put colour blue',
    'Read it on another server': 'grp raft map get colour --node n3',
    'Change it if nobody else has': 'grp raft map compare-and-set colour green --expected blue',
  },
  args: {
    type: argument('get, put, delete or compare-and-set'),
    key: argument('the key'),
    value: optionalArgument('the new value'),
  },
  flags: {
    expected: verbatim(
      'for compare-and-set: the value that the key must have (default: the key must not exist)',
      'TEXT',
    ),
  },
  oneNode: false,
  shared: { sets: ['expected'] },
  async run({ args: { type: word, key, value }, flags }) {
    const type = mapTypes.find((one) => one === word);
    if (type === undefined) throw usageError(`"${word}" is not possible here: use ${mapTypes.join(', ')}.`);
    const takesValue = type === 'put' || type === 'compare-and-set';
    if (takesValue !== (value !== undefined)) throw usageError(`${type} ${takesValue ? 'needs a' : 'takes no'} value.`);
    const { expected, timeout: timeoutMs = mapTimeoutMs } = flags;
    if (expected !== undefined && type !== 'compare-and-set') {
      throw usageError('Only compare-and-set takes --expected.');
    }

    // Only a read is safe to repeat if its outcome is unknown. `holds` says whether a compare-and-set has matched.
    const { mapApi } = await import('@grp/raft-server/api');
    const response = await this.askLeader(
      flags,
      (client) => client.ask(mapApi.map, { type, key, value, expected }, { timeoutMs }),
      { isRepeatable: type === 'get', timeoutMs, group: 'raft' },
    );
    const isMissing = type === 'get' && response.value === null;
    const isRefused = type === 'compare-and-set' && !response.holds;
    if (isMissing || isRefused) process.exitCode = exitCodes[isMissing ? 'not-found' : 'conflict'];
    const valueText = response.value === null ? 'The key has no value.' : entryText(response.value, 60_000);
    return this.show(response, () => (type === 'get' ? valueText : isRefused ? 'The key has another value.' : 'Done.'));
  },
});

const mapTimeoutMs = 10_000;
const logEntriesDefault = 100;

export const raftCommands = {
  'raft:status': buildCommand(raftApi.status, { Base: RaftCommand, oneNode: false, shared: { sets: ['group'] } }),
  'raft:promote': buildCommand(raftApi.promote, { Base: RaftCommand, oneNode: false, shared: { sets: ['group'] } }),
  'raft:demote': buildCommand(raftApi.demote, { Base: RaftCommand, oneNode: false, shared: { sets: ['group'] } }),
  'raft:remove': buildCommand(raftApi.remove, { Base: RaftCommand, oneNode: false, shared: { sets: ['group'] } }),
  'raft:transfer': buildCommand(raftApi.transfer, { Base: RaftCommand, oneNode: false, shared: { sets: ['group'] } }),
  'raft:snapshot': buildCommand(raftApi.snapshot, { Base: RaftCommand, oneNode: true, shared: { sets: ['group'] } }),
  'raft:verify': buildCommand(raftApi.verify, {
    Base: RaftCommand,
    oneNode: false,
    shared: { sets: ['group', 'clear-alarm'] },
    exitCodeOf: ({ isEqual }) => (isEqual ? undefined : exitCodes['no-quorum']),
  }),
  'raft:backup': RaftBackup,
  'raft:fork': RaftFork,
  'raft:map': RaftMap,
  'raft:recover': RaftRecover,
  'raft:refill': RaftRefill,
  'raft:restore': RaftRestore,
  'raft:add': command(RaftCommand, {
    summary: raftApi.add.summary,
    description:
      'The server becomes a learner, which receives the log but does not vote until you run "raft promote". It does not have to be running yet. A server that is started with --join is added and promoted without this command. If the server is already a voter, only its address changes.',
    examples: {
      'Add back a node of the local cluster that was removed': 'grp raft add n3',
      'Add a server on another host, through any server of the group':
        'grp raft add server6 --address 10.0.0.6:7950 --node 10.0.0.1:7953',
    },
    args: { id: argument('name of the node, or id of its server from "raft status"') },
    flags: {
      ...groupFlag,
      address: text(
        'address at which other servers reach it (not needed for a running node of the local cluster)',
        'H:P',
      ),
    },
    oneNode: false,
    shared: { sets: ['group', 'address'] },
    async run({ args, flags }) {
      const { id, address } = await this.serverOf(args.id, flags);
      const peerAddress = flags.address === undefined ? address : withDefaultPort(flags.address, 'raft');
      if (peerAddress === undefined) throw usageError(`Say where ${id} is: --address.`);
      const status = await this.request(raftApi.add, { id, address: peerAddress, group: flags.group }, flags);
      return this.show(status, () => raftStatusText(status));
    },
  }),
  'raft:log': command(GrpCommand, {
    summary: "Show a server's write-ahead log from its files",
    description:
      'Prints a summary and the last entries, or the entries that start at --from. With --json, prints one document per line. The command changes nothing, and works even if the node is not running.',
    examples: {
      'Show the log of a local node, even if it was killed': 'grp raft log --node n3',
      'Show the first ten entries in a data directory':
        'grp raft log --data-dir /var/lib/grp --group chat --from 1 --limit 10 --json',
    },
    flags: {
      ...groupFlag,
      'data-dir': verbatim('data directory of the node (default: that of a local node)', 'DIR'),
      from: whole('index of the first entry to show', 1, Number.MAX_SAFE_INTEGER),
      limit: whole('number of entries to show (default: 100)', 1, 1_000_000_000),
    },
    oneNode: false,
    onlyPrints: true,
    shared: { sets: ['group', 'data-dir'], selects: ['from', 'limit'] },
    async run({ flags }) {
      const { listGroups } = await import('@grp/host/internal/raft');
      const { readRaftLog } = await import('@grp/node/internal');
      const dataDir = flags['data-dir'] ?? (await localData(flags));
      const { entries, ...log } = await readRaftLog(dataDir, flags.group);
      const leftOut = flags.group === undefined && sayLeftOut(this, await listGroups(dataDir), log.group);
      const limit = flags.limit ?? logEntriesDefault;
      const from = flags.from ?? Math.max(log.firstIndex, log.lastIndex - limit + 1);
      if (this.jsonEnabled()) this.emit(document('grp.raft.log/1', { ...log, ...leftOut }));
      else {
        const { group, firstIndex, lastIndex, snapshotIndex, damage } = log;
        const damageNote = damage === null ? '' : ', corrupt (--json says how)';
        this.print(
          `${sanitizeText(group)}: entries ${firstIndex} to ${lastIndex}, snapshot of ${snapshotIndex}${damageNote}`,
        );
      }
      for await (const entry of entries(from, from + limit - 1)) {
        if (this.jsonEnabled()) this.emit(document('grp.raft.entry/1', entry));
        else this.print(logLine(entry));
      }
    },
  }),
};

/** Returns the data directory of the node of the local cluster that `--node` names (default: n1). */
async function localData(flags: RaftFlagValues): Promise<string> {
  const dir = dirOf(flags);
  const state = await requireState(dir);
  return nodeFiles(dir, flags.node === undefined ? 'n1' : requireNode(state, flags.node).id).data;
}

/** Formats an entry for `raft log`. `session` and `sequence` identify the client's command that it contains. */
function logLine({ index, term, type, bytes, voters, learners, session, sequence }: LoggedEntry): string {
  const facts = [
    voters === undefined ? '' : `voters ${voters.join(', ')}`,
    learners === undefined || learners.length === 0 ? '' : `learners ${learners.join(', ')}`,
    session === undefined ? '' : `session ${session}, command ${sequence}`,
  ].filter(Boolean);
  const row = `${String(index).padStart(9)}  term ${String(term).padStart(4)}  ${type.padEnd(13)} ${bytes} bytes`;
  return entryText([row, ...facts].join('  '), 2_000);
}
