import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { ChatClient } from '@grp/chat';
import { killAll } from '@grp/testkit/etcd';
import { freeAddress, freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { releaseIn } from './soak/support/releases.ts';

function post(url: string, body: object): Promise<Response> {
  return fetch(url, { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) });
}

test.runIf(process.platform === 'linux')(
  'with few open files, the streams of two ports together leave room for requests',
  async () => {
    const [[base = 0], web] = [await freePorts(1, 10), await freeAddress()];
    const api = `http://127.0.0.1:${base + 7}`;
    const { command } = releaseIn('today', join(import.meta.dirname, '../../..'));
    const flags = [
      '--role',
      'kv,chat',
      '--bind',
      `127.0.0.1:${base}`,
      '--web',
      web,
      '--data-dir',
      await temporaryFolder(),
    ];
    const node = spawn('sh', ['-c', 'ulimit -n 512; exec "$@"', '-', ...command, 'node', 'start', ...flags], {
      stdio: 'ignore',
    });
    onTestFinished(() => killAll([node]));
    await expect.poll(async () => (await fetch(`${api}/readyz`)).status, { timeout: 45_000, interval: 200 }).toBe(200);

    const chat = new ChatClient({ servers: [`127.0.0.1:${base + 5}`] });
    onTestFinished(() => chat.close());
    const login = { name: 'ann', password: 'correct horse' };
    await chat.register(login.name, login.password);
    await chat.login(login.name, login.password);
    await chat.createRoom('hall');
    const [cookie = ''] = (await post(`http://${web}/api/session`, login)).headers.get('set-cookie')?.split(';') ?? [];

    const streams: Response[] = [];
    for (let count = 0; count < 130; count++) {
      streams.push(await fetch(`http://${web}/api/stream?room=hall`, { headers: { cookie } }));
      streams.push(await post(`${api}/v1/kv/watch`, { key: 'YQ==' }));
    }
    expect((await fetch(`${api}/readyz`)).status).toBe(200);
    expect(streams.filter(({ ok }) => ok).length).toBe(192);
    expect(await streams.at(-1)?.text()).toContain('ulimit -n');
  },
  90_000,
);
