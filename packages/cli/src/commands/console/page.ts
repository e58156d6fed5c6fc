// Where the page of the console is, and how it is built while grp runs from its sources.
import { fileURLToPath } from 'node:url';
import { execFile } from 'node:child_process';
import { createRequire } from 'node:module';
import { existsSync } from 'node:fs';
import { readdir, readFile, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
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

  const own = ['page', 'index.html', 'web.html', 'vite.config.ts', 'trace-page.ts'].map((name) => join(sources, name));
  const used = [...(await withDependencies(sources))].map((one) => join(one, 'src'));
  const times = await Promise.all([...own, ...used].map(newest));
  return Math.max(...times) <= built.mtimeMs;
}

/** The directories of a package, and of all packages of the workspace that it needs. */
async function withDependencies(folder: string): Promise<ReadonlySet<string>> {
  const found = new Set([folder]);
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
