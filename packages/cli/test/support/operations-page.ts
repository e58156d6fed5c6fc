import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseAllDocuments } from 'yaml';
import { manualRoot } from '../released/last-release.ts';

const read = (name: string): string => readFileSync(join(manualRoot, 'docs', name), 'utf8');

/** A command as a shell runs it, and what is in its environment. */
export interface PageCommand {
  readonly line: string;
  readonly env: Readonly<Record<string, string>>;
}

/** Ways to start a node that the deployment guides show. */
export const startForms = ['shell', 'unit', 'container', 'pod'] as const;
export type StartForm = (typeof startForms)[number];

/** The lines of the code block that follows `<!-- run: NAME -->` on a page directly in `docs`. @throws Error there is none */
export function requireBlock(name: string): string {
  // In a list the block is indented.
  const block = new RegExp(`^( *)<!-- run: ${name} -->\\n\\n *\`\`\`\\w*\\n([\\s\\S]*?)^ *\`\`\`$`, 'm');
  const pages = globSync('*.md', { cwd: join(manualRoot, 'docs') });
  const [, indent = '', lines] = block.exec(pages.map(read).join('')) ?? [];
  if (lines === undefined) throw new Error(`the manual has no block "run: ${name}"`);
  return lines.replaceAll(new RegExp(`^${indent}`, 'gm'), '');
}

/** The commands of a block, one for each line that does not continue. */
export function commandsOf(name: string): readonly string[] {
  const lines = requireBlock(name)
    .replaceAll(/\\\n\s*/g, '')
    .trimEnd()
    .split('\n');
  return lines.filter((line) => line !== '' && !line.startsWith('#'));
}

/** Rules for nftables that let in what the page's table of ports has, and nothing else. */
export function firewallOfTable(): string {
  const rows = [...read('operations.md').matchAll(/^\| (\d+) +\| ([A-Z]+)(?: and ([A-Z]+))? +\|/gm)];
  if (rows.length === 0) throw new Error('docs/operations.md has no table of ports');
  const accepts = rows.flatMap(([, port, ...protocols]) =>
    protocols.flatMap((protocol) => (protocol === undefined ? [] : `${protocol.toLowerCase()} dport ${port} accept;`)),
  );
  const first = 'type filter hook input priority 0; policy drop; ct state established,related accept; iif lo accept;';
  return ['table inet ports {', 'chain input {', first, ...accepts, '}', '}'].join('\n');
}

/** How the page starts a node with these roles. The page tells its reader to replace the roles, too. */
export function startCommand(form: StartForm, roles: string): PageCommand {
  const { line, env } = { shell, unit, container, pod }[form]();
  const role = /(?<=--role[ =])[\w,]+/;
  if (!role.test(line)) throw new Error(`the manual's command "${form}" has no --role`);
  return { line: line.replace(role, roles), env };
}

function shell(): PageCommand {
  return { line: commandsOf('start')[0] ?? '', env: {} };
}

function unit(): PageCommand {
  const settings = commandsOf('unit').map((line) => /^(\w+)=(.*)$/.exec(line)?.slice(1) ?? []);
  const start = settings.find(([key]) => key === 'ExecStart')?.[1] ?? '';
  const variables = settings.filter(([key]) => key === 'Environment').map(([, value = '']) => value.split('='));
  // systemd wants the whole path of a command, and puts the name of the host for %H.
  const line = start.replace('/usr/bin/grp', 'grp').replaceAll('%H', '$(hostname)');
  return { line, env: Object.fromEntries(variables) as Record<string, string> };
}

/** What `docker run` gives to the image's entry point. */
function container(): PageCommand {
  const [command = ''] = commandsOf('container');
  const [, args = ''] = command.split(/ grp:latest /);
  return { line: `${entryPoint()} ${args}`, env: imageVariables() };
}

function pod(): PageCommand {
  interface Manifest {
    readonly kind: string;
    readonly spec: {
      readonly template: { readonly spec: { readonly containers: readonly { readonly args: string[] }[] } };
    };
  }
  const documents = parseAllDocuments(requireBlock('pod')).map((document) => document.toJS() as Manifest);
  const args = documents.find(({ kind }) => kind === 'StatefulSet')?.spec.template.spec.containers[0]?.args ?? [];
  // Kubernetes puts the name and the address of the pod, and its init container copies the secrets.
  const address = '$(ip -4 -o addr show eth0 | grep -oE "([0-9]+[.]){3}[0-9]+" | head -n 1)';
  const words = args.map((word) =>
    word.replace('$(POD)', '$(hostname)').replace('$(IP)', address).replace('/run/grp/', '/etc/grp/'),
  );
  return { line: [entryPoint(), ...words].join(' '), env: imageVariables() };
}

/** The image's health check, as a line of the shell. */
export function healthCheck(): string {
  const line = commandsOf('image').find((one) => one.startsWith('HEALTHCHECK '));
  const words = JSON.parse(line?.slice(line.indexOf('[')) ?? '[]') as string[];
  return words.map((word) => `"${word}"`).join(' ');
}

/** Leaves out the image's init process, because the tests do not run the node as process 1. */
function entryPoint(): string {
  const line = requireBlock('image')
    .split('\n')
    .find((one) => one.startsWith('ENTRYPOINT '));
  return (JSON.parse(line?.slice('ENTRYPOINT '.length) ?? '[]') as string[]).join(' ').replace(/^tini -- /, '');
}

function imageVariables(): Readonly<Record<string, string>> {
  return Object.fromEntries(
    [...requireBlock('image').matchAll(/^ENV (\w+)=(\S+)$/gm)].map(([, name = '', value = '']) => [name, value]),
  );
}
