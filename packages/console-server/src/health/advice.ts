// Builds the advice that accompanies a finding (a problem of the cluster, see finding.ts): a sentence that says what to
// do, and shell commands that an operator can paste unchanged.
//
// Commands are meant to be run on the host of "the asked node", which is the node that was asked for the cluster's
// state and has `isSelf` in its row, unless the sentence names another host. The functions here return bare commands.
// `completeCommand` later adds the flags that this host needs.
import { listText } from '@grp/core/internal';
import type { ClusterModel, NodeRow } from '../cluster/cluster-state.ts';

type Rows = readonly NodeRow[];

export interface Advice {
  /** A sentence that says what to do. If there are commands, it ends with a colon. */
  readonly todo?: string;
  readonly commands?: readonly string[];
}

/**
 * Adds the flags that a command needs on the host of the asked node: `--node` if the node's HTTP API is not at the
 * default address, and `--token-file` or `--key-file` if the node uses these files.
 */
export function completeCommand(command: string, { rows, files }: ClusterModel): string {
  const own = rows.find(({ isSelf }) => isSelf)?.http ?? '';
  const { host = '', port = '7953', protocol = 'http:' } = URL.canParse(own) ? new URL(own) : {};
  const isDoctor = command.startsWith('grp doctor ');
  const asksNode = /^grp (?:dfs|gms|job|node|raft|top)\b(?!.* --(?:help|data-dir)\b)/.test(command);
  const isDefaultAddress = port === '7953' && protocol === 'http:' && host.startsWith('127.0.0.1:');
  // A `grp node` command concerns one particular node, so it must not be redirected to the asked node.
  const lacksTarget = asksNode && !/^grp node | --node /.test(command) && host !== '';
  return [
    command,
    lacksTarget && !isDefaultAddress && `--node ${protocol === 'http:' ? host : own}`,
    asksNode && files.token !== undefined && `--token-file ${quoted(files.token)}`,
    isDoctor && files.key !== undefined && `--key-file ${quoted(files.key)}`,
  ]
    .filter(Boolean)
    .join(' ');
}

/** Quotes a path for a POSIX shell, if it needs quoting. */
function quoted(path: string): string {
  return /^[\w./-]+$/.test(path) ? path : `'${path.replaceAll("'", String.raw`'\''`)}'`;
}

/**
 * Ends the advice to start a node when the start command is unknown. The command that follows then only checks the
 * node's host. Other functions recognize such advice by this suffix.
 */
export const hostCheckWords = ' To see whether the host responds:';

/**
 * Advises starting the nodes in `away`. The commands come from the asked node's `--start-command`, in which `{name}`
 * stands for the name of a node. Without that template, the advice offers a network check instead.
 * @param rows all nodes of the cluster
 * @param needed how many of the nodes have to start, if not all of them
 */
export function startAdvice(rows: Rows, away: Rows, needed = away.length): Advice {
  const names = namesOf(away);
  const template = (rows.find(({ isSelf }) => isSelf) ?? rows[0])?.startCommand;
  const choice = needed < names.length ? `${needed === 1 ? 'one' : needed} of ${listText(names)}` : listText(names);
  if (template === undefined) {
    const todo = `Start ${choice} with the usual command.`;
    const asked = namesOf(away.filter(({ address }) => address !== '')).slice(0, needed);
    if (asked.length === 0) return { todo };
    return { ...networkAdvice(rows, asked), todo: `${todo}${hostCheckWords}` };
  }
  if (!template.includes('{name}')) return { todo: `Start ${choice}; there, run:`, commands: [template] };
  const commands = names.slice(0, Math.min(needed, commandsMax)).map((name) => template.replaceAll('{name}', name));
  return { todo: `Start ${choice}:`, commands };
}

const commandsMax = 3;

/**
 * Returns a command such as `grp cluster heal`, with the flags that select the asked node's local cluster. Returns
 * undefined unless the node belongs to a cluster of `grp cluster up`, which is recognized by its start command.
 */
export function localClusterCommand(rows: Rows, words: string): string | undefined {
  const startCommand = rows.find(({ isSelf }) => isSelf)?.startCommand ?? '';
  const [, flags] = /^grp cluster restart \{name\}(.*)$/.exec(startCommand) ?? [];
  return flags === undefined ? undefined : `grp cluster ${words}${flags}`;
}

/**
 * Advises a restart after a step such as "Install 1.2.0 on n2". Includes commands only if the start command is known.
 */
export function restartAdvice(rows: Rows, nodes: Rows, step: string): Advice {
  const { todo = '', commands } = startAdvice(rows, nodes);
  if (commands === undefined || todo.endsWith(hostCheckWords)) return { todo: `${step}, and restart there.` };
  return { todo: `${step}, and restart there:`, commands };
}

/** Advises checking the network to the named nodes. The command lists at most five of them. */
export function networkAdvice(rows: Rows, names: readonly string[]): Advice {
  const addresses = rows.filter((row) => names.includes(row.name) && row.address !== '').map(({ address }) => address);
  if (addresses.length === 0) return { todo: 'Check the network, and whether the hosts run:', commands: ['grp top'] };
  return { todo: 'Check the network:', commands: [`grp doctor --peer ${addresses.slice(0, 5).join(',')}`] };
}

/**
 * Advises running `command`, which adds a server to a Raft group. Only a member of the group can carry it out, so the
 * command is directed to the leader if the leader's HTTP address is known.
 */
export function addAdvice(command: string, rows: Rows): Advice {
  const [, name] = /--group (\S+)/.exec(command) ?? [];
  const server = rows.find(({ raft }) => raft.some(({ group, role }) => group === name && role === 'leader'))?.http;
  return {
    todo: 'Add it:',
    commands: [server === undefined ? command : `${command} --node ${new URL(server).host}`],
  };
}

/**
 * Returns the advice for a node that is not ready and has not suggested a command itself.
 * @param code the health code that says why the node is not ready
 * @param todo a sentence to put before the general advice to run `grp doctor`
 */
export function reasonAdvice(row: NodeRow, code: string, todo = ''): Advice {
  const { name, http } = row;
  if (code === 'disk') return row.diskFails ? failingDiskAdvice(name) : diskAdvice(name, row.disk?.folder);
  if (http === undefined) return { todo: `${todo} On ${name}, check the node:`.trim(), commands: ['grp doctor'] };
  return {
    todo: `${todo} Check ${name}:`.trim(),
    commands: [`grp doctor --node ${new URL(http).host}`],
  };
}

/** Points to the kernel's log, because a command that reads a hanging disk, such as `du`, would hang too. */
function failingDiskAdvice(name: string): Advice {
  return {
    todo: `The disk hangs or fails. On ${name}, see what the kernel says:`,
    commands: ['sudo dmesg | grep -iE "i/o error|blocked for|timed? ?out|not responding|read-only" | tail'],
  };
}

/** Advises finding out what fills the disk that holds `folder`. Uses `/` instead of a path that would need quoting. */
export function diskAdvice(name: string, folder = '/'): Advice {
  const path = /^[\w./-]+$/.test(folder) ? folder : '/';
  return {
    todo: `On ${name}, find what fills the disk:`,
    commands: [`df -h ${path}; du -xhd3 "$(df --output=target ${path} | tail -1)" | sort -h | tail`],
  };
}

export function namesOf(rows: Rows): readonly string[] {
  return rows.map(({ name }) => name);
}
