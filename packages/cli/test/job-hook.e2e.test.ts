import { once } from 'node:events';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import type { JobNews } from '@grp/jobs';
import { freePorts } from '@grp/testkit/free-ports';
import { expect, onTestFinished, test } from 'vitest';
import { Hook } from '../src/commands/job/hook.ts';

const run = {
  at: 0,
  by: 'schedule',
  number: 1,
  attempt: 1,
  host: 'a',
  startedAt: 0,
  failures: 1,
  error: 'exit code 9',
} as const;
const failing: JobNews = { name: 'backup', state: 'failing', run };
const { signal: never } = new AbortController();

/** A server that responds with these statuses, and then with 200. */
async function serve(statuses: number[], location = '/new') {
  const calls: { readonly url: unknown; readonly authorization: unknown; readonly body: unknown }[] = [];
  const server = createServer((request, response) => {
    void json(request).then((body) => {
      calls.push({ url: request.url, authorization: request.headers.authorization, body });
      response.writeHead(statuses.shift() ?? 200, { location, connection: 'close' }).end();
    });
  });
  const [port] = await freePorts(1);
  await once(server.listen(port, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return { calls, server, host: `127.0.0.1:${port}` };
}

async function notify(
  text: string,
  pausesMs: readonly number[],
  ...news: readonly JobNews[]
): Promise<readonly string[]> {
  const failures: string[] = [];
  const hook = new Hook(text, { pausesMs, onFailure: (failure) => failures.push(failure) });
  for (const one of news) hook.notify(one);
  await hook.settle(never);
  return failures;
}

test('a URL gets its password as basic authentication, and is called again after a failure and a redirect', async () => {
  const { calls, host } = await serve([503, 301]);
  const failures = await notify(`http://ann:se%2Fcret@${host}/token`, [1, 1], failing);
  expect(failures).toEqual([
    `The hook of the job backup has failed: ${host} responded with status 503. Next try in 0.001 s.`,
  ]);
  const body = { job: 'backup', state: 'failing', error: 'exit code 9', run };
  const authorization = `Basic ${btoa('ann:se/cret')}`;
  expect(calls).toEqual(['/token', '/token', '/new'].map((url) => ({ url, authorization, body })));
});

test('a redirect does not take the password to another server', async () => {
  const other = await serve([]);
  const { host } = await serve([307], `http://${other.host}/`);
  expect(await notify(`http://ann:secret@${host}/`, [], failing)).toEqual([]);
  expect(other.calls).toMatchObject([{ authorization: undefined }]);
});

test('a hook that never works is given up, and no message has its secrets', async () => {
  const { server, host } = await serve([]);
  await once(server.close(), 'close');
  for (const hook of [`http://ann:secret@${host}/secret`, 'exit 3 # secret']) {
    const failures = await notify(hook, [1], failing);
    expect(failures).toEqual([
      expect.stringMatching(/ECONNREFUSED|exit code 3/),
      expect.stringContaining('Nobody was told'),
    ]);
    expect(failures.join()).not.toContain('secret');
  }
});

test('newer news end the pause of older ones, and at most one message of each state waits', async () => {
  const { calls, host } = await serve([503]);
  const working: JobNews = { ...failing, state: 'working' };
  await notify(`http://${host}/`, [3_600_000], failing, working, failing, working, failing, working);
  expect(calls).toMatchObject(['failing', 'failing', 'working'].map((state) => ({ body: { state } })));
});
