// The screen on the messenger's page is that of the command, on a pseudo-terminal.
import { spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { cliEntry } from '../src/entry.ts';
import { ScreenModel } from './support/screen.ts';
import { startTalker, TrackerNode } from './support/talker.ts';

const hasPty = spawnSync('python3', ['-c', 'import pty, termios, os; os.waitstatus_to_exitcode']).status === 0;
const terminal = fileURLToPath(new URL('./support/terminal.py', import.meta.url));
const page = readFileSync(new URL('../../../docs/systems/messenger.md', import.meta.url), 'utf8');
const [, expected = ''] = /```text\n(\* Hello, ann\..*?)\n```/s.exec(page) ?? [];

/** Whether the connection to a killed tracker ends or is reset differs from run to run. */
const withoutCause = (screen: string): string => screen.replace(/(?<=does not respond) \(.*?\)/, '');

test.skipIf(!hasPty)("Ann's terminal shows what the page says (needs python3)", { timeout: 300_000 }, async () => {
  const [tracker, dataDir] = [new TrackerNode(), mkdtempSync(join(tmpdir(), 'grp-page-'))];
  onTestFinished(() => tracker.kill().then(() => rmSync(dataDir, { recursive: true, force: true })));
  await tracker.start();

  const flags = ['--tracker', tracker.address, '--nick', 'ann', '--group', 'tea', '--order', 'total'];
  const command = [process.execPath, ...cliEntry(), 'messenger', ...flags, '--data-dir', dataDir];
  const ann = spawn('python3', [terminal, '100', '24', ...command], { stdio: ['pipe', 'pipe', 'inherit'] });
  onTestFinished(() => void ann.kill('SIGKILL'));
  const screen = new ScreenModel(100);
  ann.stdout.setEncoding('utf8').on('data', (chunk: string) => screen.feed(chunk));
  const shown = (): string => withoutCause(screen.rows.map((row) => row.trimEnd()).join('\n'));
  const sees = (text: string): Promise<void> => expect.poll(shown, { timeout: 60_000 }).toContain(text);
  await sees('you are in');

  const bob = startTalker('bob', tracker.address, '--data-dir', dataDir);
  onTestFinished(() => void bob.child.kill('SIGKILL'));
  await sees('ann, bob');
  ann.stdin.write('is the kettle on?\r');
  await sees('ann: is the kettle on?');
  bob.type('it is');
  await sees('bob: it is');

  await tracker.kill();
  await sees('does not respond');
  bob.type('who needs a tracker to talk?');
  await sees('bob: who needs');
  await tracker.start();
  await sees('is back');

  bob.child.kill('SIGKILL');
  await expect.poll(shown, { timeout: 60_000 }).toBe(withoutCause(expected));
});
