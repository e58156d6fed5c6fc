import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate, setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { openDataDir } from '@grp/host/internal';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { createNode } from '../src/node.ts';

const locked = { code: 'NODE_DATA_DIR_LOCKED', kind: 'conflict' };
const isRootOnLinux = process.platform === 'linux' && process.getuid?.() === 0;

test('a directory is refused while another process holds it, and free as soon as that is killed', async () => {
  const folder = await temporaryFolder();
  const holder = await holdElsewhere(folder, []);
  await expect(openDataDir(folder)).rejects.toMatchObject({ ...locked, context: { pid: holder.pid } });
  await kill(holder);
  const dir = await openDataDir(folder);
  await dir.release();
});

test.skipIf(!isRootOnLinux)(
  'containers that share a directory exclude each other, and a killed one leaves it free for any host name',
  async () => {
    const folder = await temporaryFolder();
    const holder = await holdElsewhere(folder, container('first'));
    await expect(holdElsewhere(folder, container('first'))).rejects.toThrow('NODE_DATA_DIR_LOCKED');
    await expect(holdElsewhere(folder, container('second'))).rejects.toThrow('NODE_DATA_DIR_LOCKED');
    await kill(holder);
    await holdElsewhere(folder, container('third'));
  },
);

test('a node that is stopped while it opens its log leaves nothing behind', async () => {
  const dataDir = await temporaryFolder();
  const logger = recordingLogger();
  const node = await createNode({ roles: ['kv'], bind: '127.0.0.1:0', dataDir, logger });
  const started = node.start();
  started.catch(() => {});
  while (!existsSync(join(dataDir, 'raft/kv/log'))) await setImmediate();
  await node.stop();
  await expect(started).rejects.toMatchObject({ code: 'NODE_STOPPED' });
  // A server that still runs would soon lead its group, and write to a directory that another process may use.
  await setTimeout(1_000);
  expect(logger.events().at(-1)).toBe('node.stopped');
});

/** A command that runs the rest with a host name and process numbers of its own, as a container does. */
function container(host: string): readonly string[] {
  const namespaces = ['unshare', '--uts', '--pid', '--fork', '--mount-proc', '--kill-child'];
  return [...namespaces, 'sh', '-c', `hostname ${host}; exec "$@"`, 'sh'];
}

/** Resolves when a process of its own holds the directory. */
async function holdElsewhere(folder: string, wrapper: readonly string[]): Promise<ChildProcess> {
  const program = `
    import { openDataDir } from ${JSON.stringify(fileURLToPath(new URL('../../host/src/data/data-dir.ts', import.meta.url)))};
    const end = setTimeout(() => {}, 600_000);
    // Nobody refers to the folder any more, but the process still holds it.
    const held = () => setTimeout(() => (gc(), setTimeout(() => console.log('held'), 50)), 50);
    openDataDir(${JSON.stringify(folder)}).then(held, ({ code }) => {
      console.log(code);
      clearTimeout(end);
    });`;
  const node = [process.execPath, '--expose-gc', '--conditions=@grp/source', '--input-type=module', '--eval', program];
  const [command, ...args] = [...wrapper, ...node] as [string, ...string[]];
  const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  onTestFinished(() => void child.kill('SIGKILL'));
  const [response] = (await once(child.stdout, 'data')) as [Buffer];
  if (response.toString().trim() !== 'held') throw new Error(response.toString());
  return child;
}

async function kill(child: ChildProcess): Promise<void> {
  const ended = once(child, 'exit');
  child.kill('SIGKILL');
  await ended;
}
