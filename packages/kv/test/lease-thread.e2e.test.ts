import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { json, text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { cert, key } from '@grp/testkit/certificate';
import { expect, onTestFinished, test } from 'vitest';
import { binaryType } from '../src/http/binary.ts';
import { answerKvRequest, type JsonObject } from '../src/http/documents.ts';
import { localService } from './local-log.ts';

const program = fileURLToPath(new URL('support/blocked-holder.ts', import.meta.url));

/** Runs a process that trusts the server's certificate only through `tls.setDefaultCACertificates`. */
async function blockedHolder() {
  const { service } = localService();
  const state = { isBlocked: false, isRefusing: false, renewals: 0, stderr: '' };
  const server = createServer({ cert, key }, async (request, response) => {
    const name = request.url?.replace('/v1/kv/', '') ?? '';
    if (name === 'status') return void response.end('{}');
    if (request.headers['content-type'] === binaryType) return void response.writeHead(415).end();
    if (state.isBlocked && state.isRefusing) {
      const error = { code: 'KV_DENIED', message: 'The token has ended.' };
      return void response.writeHead(403).end(JSON.stringify({ error }));
    }
    if (state.isBlocked) state.renewals++;
    const body = (await json(request)) as JsonObject;
    return void response.end(JSON.stringify(await answerKvRequest(service, { name, body }, {})));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');

  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const child = spawn(process.execPath, ['--conditions=@grp/source', program, url]);
  onTestFinished(() => {
    child.kill('SIGKILL');
    server.close().closeAllConnections();
    service.close();
  });
  child.stderr.on('data', (chunk: Buffer) => (state.stderr += chunk.toString()));
  await once(child.stdout, 'data');
  state.isBlocked = true;

  const unblock = (): Promise<string> => {
    child.stdin.end('x');
    return text(child.stdout);
  };
  return { state, unblock };
}

const waitLimit = { timeout: 60_000 };

test('the thread trusts the CAs of its process, and reports renewals that fail', { timeout: 150_000 }, async () => {
  const { state, unblock } = await blockedHolder();
  await expect.poll(() => state.renewals, waitLimit).toBeGreaterThan(0);

  state.isRefusing = true;
  await expect.poll(() => state.stderr, waitLimit).toMatch(/KV_THREAD_FAILED.*the report.*The token has ended/);
  expect(await unblock()).toContain('kv.renewal-failed');
});
