import { spawn, type ChildProcess } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'vitest';
import { grpArgs } from './grp.ts';

const root = fileURLToPath(new URL('../../../..', import.meta.url));

/** Of all accounts. */
export const password = 'correct horse';

export interface WebNode {
  readonly child: ChildProcess;
  readonly url: string;
  readonly chat: string;
  /** Starts it again, with the same data. */
  readonly again: () => Promise<WebNode>;
}

interface Start {
  readonly name: string;
  readonly port: number;
  readonly join: string;
  readonly dir: string;
  /** Further flags of `grp node start`. */
  readonly flags?: readonly string[];
}

/** Starts a node with chat, files and the web page. */
export async function startWebNode(options: Start): Promise<WebNode> {
  const { name, port, join: seeds, dir, flags = [] } = options;
  const args = [
    ...grpArgs,
    'node',
    'start',
    '--name',
    name,
    '--role',
    'chat,dfs',
    '--bind',
    `127.0.0.1:${port}`,
    '--join',
    seeds,
    '--expect',
    '3',
    '--data-dir',
    join(dir, name),
    '--web',
    `127.0.0.1:${port + 10}`,
    '--web-files',
    '--json',
    ...flags,
  ];
  const child = spawn(process.execPath, args, { cwd: root, stdio: ['ignore', 'pipe', 'ignore'] });
  const ready = await new Promise<{ web: string; ports: { chat: number } }>((resolve, reject) => {
    let text = '';
    child.stdout.on('data', (chunk: Buffer) => {
      text += chunk.toString('utf8');
      if (!text.includes('\n')) return;
      const document = JSON.parse(text.split('\n', 1)[0] as string);
      if (document.error === undefined) resolve(document);
      else reject(new Error(`the node did not start: ${text}`));
    });
    child.once('close', () => reject(new Error(`the node ended: ${text}`)));
  });
  return { child, url: ready.web, chat: `127.0.0.1:${ready.ports.chat}`, again: () => startWebNode(options) };
}

/** Creates an account, as people do it, by the command. */
export async function register(
  name: string,
  { chat }: Pick<WebNode, 'chat'>,
  flags: readonly string[] = [],
): Promise<void> {
  const child = spawn(
    process.execPath,
    [...grpArgs, 'chat', 'register', name, '--servers', chat, '--password-stdin', '--timeout', '60s', ...flags],
    { cwd: root, stdio: ['pipe', 'ignore', 'pipe'] },
  );
  child.stdin.end(`${password}\n`);
  const said = Buffer.concat(await child.stderr.toArray()).toString();
  const code = child.exitCode ?? (await new Promise((resolve) => child.once('close', resolve)));
  expect({ code, said }).toMatchObject({ code: 0 });
}
