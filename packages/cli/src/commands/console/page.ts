import { fileURLToPath } from 'node:url';
import { execFile, spawn } from 'node:child_process';
import { createRequire } from 'node:module';
import { existsSync } from 'node:fs';
import { readdir, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tryParseAddress } from '@grp/core';
import { PageFiles, pageHeaders, pagePolicy } from '@grp/node/api';
import { cliError } from '../../frame/errors.ts';

const fromSources = import.meta.url.endsWith('.ts');

/** The package with the sources of the page. Undefined in the published command. */
function consolePackage(): string | undefined {
  return fromSources ? fileURLToPath(new URL('../../../../console/', import.meta.url)) : undefined;
}

/** The directory of the built page, even if it is not built yet. Nodes read it when a browser requests the page. */
export function consoleFolder(): string {
  return fileURLToPath(new URL(fromSources ? '../../../../console/dist' : './console', import.meta.url));
}

/**
 * The directory of the built page. If grp runs from sources, a missing or old page is built first, which takes about two
 * seconds. The published command contains the page.
 * @throws GrpError CONSOLE_BUILD_FAILED, CONSOLE_NONE
 */
export async function builtConsole(say: (text: string) => void = () => {}): Promise<string> {
  const folder = consoleFolder();
  const sources = consolePackage();
  if (sources === undefined) {
    if (!existsSync(join(folder, 'index.html'))) throw cliError('CONSOLE_NONE', { context: { folder } });
    return folder;
  }
  if (!(await isFresh(sources, folder))) {
    say('Building the console.');
    await build(sources, folder);
  }
  return folder;
}

/** Builds the page for a node that serves it. Without the page, the node still does its other work. */
export async function buildPage(grp: { readonly say: (text: string) => void }): Promise<void> {
  try {
    await builtConsole((text) => grp.say(text));
  } catch (cause) {
    grp.say((cause as Error).message);
  }
}

async function isFresh(sources: string, folder: string): Promise<boolean> {
  const built = await stat(join(folder, 'index.html')).catch(() => undefined);
  if (built === undefined) return false;
  const packages = dirname(dirname(join(sources, 'package.json')));
  // The sources of the page: its own package, and the packages that run in the lab.
  const own = ['src', 'page', 'index.html', 'web.html', 'vite.config.ts', 'trace-page.ts'];
  const parts = own.map((name) => `console/${name}`);
  const lab = ['lab', 'sim', 'core', 'dfs', 'gms', 'link', 'ordering', 'raft', 'swim'].map((name) => `${name}/src`);
  const times = await Promise.all([...parts, ...lab].map((part) => newest(join(packages, part))));
  return Math.max(...times) <= built.mtimeMs;
}

async function newest(path: string): Promise<number> {
  const found = await stat(path).catch(() => undefined);
  if (found === undefined) return 0;
  if (!found.isDirectory()) return found.mtimeMs;
  const entries = await readdir(path, { recursive: true, withFileTypes: true });
  const times = await Promise.all(
    entries
      .filter((entry) => entry.isFile())
      .map(async (entry) => (await stat(join(entry.parentPath, entry.name))).mtimeMs),
  );
  return Math.max(0, ...times);
}

/** Builds the page in another directory and then replaces the old one, so that a node never reads an incomplete page. */
async function build(sources: string, folder: string): Promise<void> {
  const part = `${folder}.${process.pid}`;
  try {
    const vite = join(
      dirname(createRequire(join(sources, 'package.json')).resolve('vite/package.json')),
      'bin/vite.js',
    );
    // The caller, such as a test, may run in another mode. The page must always be the published one.
    const env = { ...process.env, NODE_ENV: 'production' };
    const args = [vite, 'build', '--outDir', part, '--emptyOutDir'];
    await promisify(execFile)(process.execPath, args, { cwd: sources, env });
    await rm(folder, { recursive: true, force: true });
    await (await import('@grp/storage/node')).renameFile(part, folder);
  } catch (cause) {
    // Several nodes start at once, and another one was faster.
    if (await isFresh(sources, folder)) return;
    const { stderr, message } = cause as Error & { readonly stderr?: string };
    const reason = (stderr ?? message).trim().split('\n').slice(-3).join(' ');
    throw cliError('CONSOLE_BUILD_FAILED', { context: { reason }, cause });
  } finally {
    await rm(part, { recursive: true, force: true });
  }
}

/** A server that only this machine can reach. */
export interface LocalServer {
  readonly url: string;
  close(): Promise<void>;
}

/** @throws GrpError CLI_IO */
export async function serveHere(listener: RequestListener, port = 0): Promise<LocalServer> {
  const { createServer } = process.getBuiltinModule('node:http');
  const server = createServer(listener);
  await new Promise<void>((resolve, reject) => {
    server.once('error', (cause) => reject(cliError('CLI_IO', { context: { what: cause.message }, cause })));
    server.listen(port, '127.0.0.1', resolve);
  });
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}

const headers = {
  ...pageHeaders,
  'cache-control': 'no-store',
  'content-security-policy': pagePolicy(),
  'x-content-type-options': 'nosniff',
};

/** Responds to requests for the files of a built page. */
export function pageOf(folder: string): RequestListener {
  const files = new PageFiles(folder);
  return (request, response) => void answer(files, request, response);
}

async function answer(
  files: PageFiles,
  { method, url = '/', headers: given }: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const host = given.host === undefined ? undefined : tryParseAddress(given.host, 80)?.host.toLowerCase();
  // Another host name means an attack by a web page (DNS rebinding).
  if (host !== '127.0.0.1' && host !== 'localhost') return refuse(response, 403);
  if (method !== 'GET' && method !== 'HEAD') return refuse(response, 405);
  const path = url.split('?', 1)[0]?.slice(1);
  const file = await files.find(path || 'index.html');
  if (file === undefined) return refuse(response, 404);
  response.writeHead(200, { ...headers, 'content-type': file.type, 'content-length': file.bytes.length });
  response.end(method === 'HEAD' ? undefined : file.bytes);
}

function refuse(response: ServerResponse, status: number): void {
  response.writeHead(status, { ...headers, 'content-type': 'application/json; charset=utf-8' });
  response.end(JSON.stringify({ error: { code: 'LAB_PAGE', message: `There is nothing here (${status}).` } }));
}

/**
 * Opens a URL in the user's browser, if this system supports it. If the fragment of the URL contains a token, it does
 * not open the browser, because other users of the machine could read the URL in the list of processes.
 */
export function openBrowser(url: string): boolean {
  if (url.includes('#token=')) return false;
  const opener = { darwin: 'open', win32: 'explorer', linux: 'xdg-open' }[process.platform as 'darwin'];
  if (opener === undefined || (process.platform === 'linux' && !hasDisplay())) return false;
  const child = spawn(opener, [url], { stdio: 'ignore', detached: true });
  child.on('error', () => {}); // there is no such program. The URL was printed before
  child.unref();
  return true;
}

function hasDisplay(): boolean {
  return (process.env['DISPLAY'] ?? process.env['WAYLAND_DISPLAY'] ?? '') !== '';
}
