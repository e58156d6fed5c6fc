// What an operator can do about a problem of the cluster, with commands that work as they are printed.
import { listText } from '@grp/core';
import type { ClusterModel, NodeRow } from '../cluster/cluster-state.ts';

type Rows = readonly NodeRow[];

export interface Advice {
  /** What to do. If there are commands, it ends with a colon. */
  readonly todo?: string;
  readonly commands?: readonly string[];
}

/** Adds what a command needs on the host of the node that was asked: its port if it is unusual, its token and its key. */
export function completed(command: string, { rows, files }: ClusterModel): string {
  const own = rows.find(({ isSelf }) => isSelf)?.http ?? '';
  const { host = '', port = '7953', protocol = 'http:' } = URL.canParse(own) ? new URL(own) : {};
  const isDoctor = command.startsWith('grp doctor ');
  const asksNode = /^grp (?:dfs|gms|job|node|raft|top)\b(?!.* --(?:help|data-dir)\b)/.test(command);
  const isUsual = port === '7953' && protocol === 'http:' && host.startsWith('127.0.0.1:');
  const isOpen = asksNode && !/^grp node | --node /.test(command) && host !== '';
  return [
    command,
    isOpen && !isUsual && `--node ${protocol === 'http:' ? host : own}`,
    asksNode && files.token !== undefined && `--token-file ${quoted(files.token)}`,
    isDoctor && files.key !== undefined && `--key-file ${quoted(files.key)}`,
  ]
    .filter(Boolean)
    .join(' ');
}

function quoted(path: string): string {
  return /^[\w./-]+$/.test(path) ? path : `'${path.replaceAll("'", String.raw`'\''`)}'`;
}

/** Follows the advice to start a node if its start command is unknown, and introduces a check of its host. */
export const hostCheckWords = ' To see whether the host responds:';

/** How to start nodes again. `needed`: so many of them are enough. */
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

/** Advises a restart after a step such as "Install 0.8.0 on n2". It has commands only if the start command is known. */
export function restartAdvice(rows: Rows, nodes: Rows, step: string): Advice {
  const { todo = '', commands } = startAdvice(rows, nodes);
  if (commands === undefined || todo.endsWith(hostCheckWords)) return { todo: `${step}, and restart there.` };
  return { todo: `${step}, and restart there:`, commands };
}

export function networkAdvice(rows: Rows, names: readonly string[]): Advice {
  const addresses = rows.filter((row) => names.includes(row.name) && row.address !== '').map(({ address }) => address);
  if (addresses.length === 0) return { todo: 'Check the network, and whether the hosts run:', commands: ['grp top'] };
  return { todo: 'Check the network:', commands: [`grp doctor --peer ${addresses.slice(0, 5).join(',')}`] };
}

/** The command must ask a server of the group. */
export function addAdvice(command: string, rows: Rows): Advice {
  const [, name] = /--group (\S+)/.exec(command) ?? [];
  const server = rows.find(({ raft }) => raft.some(({ group, role }) => group === name && role === 'leader'))?.http;
  return {
    todo: 'Add it:',
    commands: [server === undefined ? command : `${command} --node ${new URL(server).host}`],
  };
}

export function reasonAdvice(row: NodeRow, code: string, todo = ''): Advice {
  const { name, http } = row;
  if (code === 'disk') return row.diskFails ? failingDiskAdvice(name) : diskAdvice(name, row.disk?.folder);
  if (http === undefined) return { todo: `${todo} On ${name}, check the node:`.trim(), commands: ['grp doctor'] };
  return {
    todo: `${todo} Check ${name}:`.trim(),
    commands: [`grp doctor --node ${new URL(http).host}`],
  };
}

/** Commands that read the disk, such as `du`, would hang, too. */
function failingDiskAdvice(name: string): Advice {
  return {
    todo: `The disk hangs or fails. On ${name}, see what the kernel says:`,
    commands: ['sudo dmesg | grep -iE "i/o error|blocked for|timed? ?out|not responding|read-only" | tail'],
  };
}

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
