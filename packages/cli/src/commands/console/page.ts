// Finds the files of the console, the web page that shows a cluster, and builds them if necessary. The same build also
// produces the chat's web page.
//
// The published command ships with the built files. When grp runs from a checkout, they are in packages/console/dist,
// and this file runs Vite whenever they are missing or older than their sources.
import { fileURLToPath } from 'node:url';
import { execFile } from 'node:child_process';
import { createRequire } from 'node:module';
import { existsSync } from 'node:fs';
import { readdir, readFile, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { cliError } from '../../frame/errors.ts';

const fromSources = import.meta.url.endsWith('.ts');

/** Returns the directory of the package with the sources of the page, or undefined in the published command. */
function consolePackage(): string | undefined {
  return fromSources ? fileURLToPath(new URL('../../../../console/', import.meta.url)) : undefined;
}

/**
 * Returns the directory of the built page, which may not exist yet. A node reads from it only when a browser requests
 * the page.
 */
export function consoleFolder(): string {
  return fileURLToPath(new URL(fromSources ? '../../../../console/dist' : './console', import.meta.url));
}

/**
 * Returns the directory of the built page. If grp runs from its sources, a missing or stale page is built first, which
 * takes about two seconds.
 * @throws GrpError CONSOLE_BUILD_FAILED, or CONSOLE_NONE if the published command lacks the page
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

/**
 * Builds the page, if necessary, for a node that will serve it. A failure is only printed, because the node can do its
 * other work without the page.
 */
export async function buildPage(grp: { readonly say: (text: string) => void }): Promise<void> {
  try {
    await builtConsole((text) => grp.say(text));
  } catch (cause) {
    grp.say((cause as Error).message);
  }
}

/** Whether the page has been built since the last change to its sources or to a workspace package that it uses. */
async function isFresh(sources: string, folder: string): Promise<boolean> {
  const built = await stat(join(folder, 'index.html')).catch(() => undefined);
  if (built === undefined) return false;

  const own = ['page', 'index.html', 'web.html', 'vite.config.ts', 'trace-page.ts'].map((name) => join(sources, name));
  const used = [...(await withDependencies(sources))].map((one) => join(one, 'src'));
  const times = await Promise.all([...own, ...used].map(newestMtimeMs));
  return Math.max(...times) <= built.mtimeMs;
}

/** Returns the directories of a package and of all workspace packages that it depends on, directly or not. */
async function withDependencies(folder: string): Promise<ReadonlySet<string>> {
  const found = new Set([folder]);
  // Iterating over a Set also visits the elements that are added during the loop.
  for (const one of found) {
    const manifest = JSON.parse(await readFile(join(one, 'package.json'), 'utf8')) as {
      readonly dependencies?: object;
    };
    for (const name of Object.keys(manifest.dependencies ?? {})) {
      if (name.startsWith('@grp/')) found.add(join(folder, '..', name.slice('@grp/'.length)));
    }
  }
  return found;
}

/** Returns the modification time of a file, or of the newest file below a directory. Returns 0 if there is none. */
async function newestMtimeMs(path: string): Promise<number> {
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

/**
 * Builds the page in a temporary directory and then moves it into place, so that a node never serves a half-built page.
 */
async function build(sources: string, folder: string): Promise<void> {
  const part = `${folder}.${process.pid}`;
  try {
    const vite = join(
      dirname(createRequire(join(sources, 'package.json')).resolve('vite/package.json')),
      'bin/vite.js',
    );
    // Always make a production build, even if the caller, such as a test, runs with a different NODE_ENV.
    const env = { ...process.env, NODE_ENV: 'production' };
    const args = [vite, 'build', '--outDir', part, '--emptyOutDir'];
    await promisify(execFile)(process.execPath, args, { cwd: sources, env });
    await rm(folder, { recursive: true, force: true });
    await (await import('@grp/storage/internal/node')).renameFile(part, folder);
  } catch (cause) {
    // Several nodes that start concurrently may race to build the page. If another process has won, use its result.
    if (await isFresh(sources, folder)) return;
    const { stderr, message } = cause as Error & { readonly stderr?: string };
    const reason = (stderr ?? message).trim().split('\n').slice(-3).join(' ');
    throw cliError('CONSOLE_BUILD_FAILED', { context: { reason }, cause });
  } finally {
    await rm(part, { recursive: true, force: true });
  }
}
