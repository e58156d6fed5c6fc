import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';

const namespaces = ['--map-root-user', '--net', '--mount', '--pid', '--fork', '--kill-child'];
const canIsolate = spawnSync('unshare', [...namespaces, 'ip', 'link', 'set', 'lo', 'up']).status === 0;
const entry = fileURLToPath(new URL('../bin/dev.ts', import.meta.url));

/** Three names fill the queue of lookups, and none of them ends while the test may run. */
const script = `
  ip link set lo up && mount --bind resolv.conf /etc/resolv.conf && mount --bind hosts /etc/hosts || exit 1
  "$1" -e "dgram.createSocket('udp4').bind(53, '127.0.0.1', () => fs.writeFileSync('dns', ''))" &
  "$@" node start --name a --role swim,gms --ready-file a.json >&2 &
  until [ -e dns ] && [ -e a.json ]; do sleep 0.1; done
  "$@" node start --name b --role swim,gms --ready-file b.json --bind 127.0.0.1:8946 --join one.test,two.test,three.test,listed.test &
  until [ -e b.json ]; do kill -0 $! || exit 1; sleep 0.1; done
  kill $!; wait $!; echo "exit code $?"
`;

test.skipIf(!canIsolate)('a node joins through a name of the hosts file, and exits, while lookups hang', async () => {
  const cwd = await temporaryFolder();
  await writeFile(join(cwd, 'resolv.conf'), 'nameserver 127.0.0.1\noptions timeout:30 attempts:5\n');
  await writeFile(join(cwd, 'hosts'), '127.0.0.1 localhost listed.test\n');
  const grp = [process.execPath, '--conditions=@grp/source', entry];
  const child = spawn('unshare', [...namespaces, 'sh', '-c', script, 'sh', ...grp], { cwd });
  onTestFinished(() => void child.kill('SIGKILL'));

  const [stdout, stderr] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'exit')]);
  expect(stderr).toContain('node.joined through=127.0.0.1:7946 attempt=1');
  expect(stdout).toMatch(/^b is ready.*exit code 0\n$/s);
});
