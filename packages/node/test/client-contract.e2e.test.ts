// The rules that every client keeps. A new client needs a row in support/clients.ts.
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { GrpError } from '@grp/core';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { until } from '@grp/testkit/until';
import { describe, expect, test, type TestContext } from 'vitest';
import { clients, type Contract, type Place, type Wait } from './support/clients.ts';

async function connect(name: string, context: TestContext) {
  const open = clients[name] ?? context.skip('its server is not installed');
  const defer: Place['defer'] = (close) => context.onTestFinished(async () => void (await close()));
  const dataDir = await mkdtemp(join(tmpdir(), 'grp-clients-'));
  defer(() => rm(dataDir, { recursive: true }));
  const logger = recordingLogger();
  const client = await open({ dataDir, logger, defer });
  await Promise.all(Object.values(client.calls).map((call) => call({ timeoutMs: 60_000 })));
  logger.lines.length = 0;
  return { client, logger, defer };
}

function outcomeOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'ok',
    (cause: unknown) => (cause instanceof GrpError ? `${cause.code}: ${cause.message}` : String(cause)),
  );
}

/** Makes all correct calls at once. */
function outcomes({ calls }: Contract, wait: Wait): Promise<string[]> {
  return Promise.all(Object.entries(calls).map(async ([name, call]) => `${name} ${await outcomeOf(call(wait))}`));
}

/** Reads an iterator as a web service does. Returns the function with which its visitor leaves. */
async function read(iterator: AsyncIterableIterator<unknown>): Promise<() => Promise<unknown>> {
  const stream = Readable.from(iterator).resume();
  // An iterator that has not begun to wait would end in any case.
  await sleep(100);
  return () => once(stream.destroy(), 'close');
}

/** Accepts connections, and never responds. */
async function listenInSilence(port: number, defer: Place['defer']): Promise<void> {
  const sockets: Socket[] = [];
  const server = createServer((socket) => sockets.push(socket.on('error', () => {})));
  await once(server.listen(port, '127.0.0.1'), 'listening');
  defer(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
}

const names = Object.keys(clients);

describe.concurrent('the client of', () => {
  test.for(names)('%s frees the stream of a quiet iterator that is ended', async (name, context) => {
    const { iterators, hasStream } = (await connect(name, context)).client;
    for (const begin of iterators) {
      const iterator = begin();
      const leave = await read(iterator);
      if (hasStream !== undefined) await until(hasStream, 'a stream');
      await leave();
      expect(await iterator.next()).toMatchObject({ done: true });
      if (hasStream !== undefined) await until(async () => !(await hasStream()), 'no stream');
    }
  });

  test.for(names)('%s harms no other call with a refused one', async (name, context) => {
    const { client } = await connect(name, context);
    for (const [call, error] of client.refused) {
      const [refusal, beside] = await Promise.all([outcomeOf(call()), outcomes(client, {})]);
      expect(refusal).toMatch(error);
      for (const outcome of beside) expect(outcome).toMatch(/^\w+ ok$/);

      expect(await outcomeOf(call())).toMatch(error);
      await sleep(300); // the connection of the refused call returns to its pool
      for (const outcome of await outcomes(client, {})) expect(outcome).toMatch(/^\w+ ok$/);
    }
  });

  test.for(names)('%s keeps its timeouts in an outage, and warns once', async (name, context) => {
    const { client, logger, defer } = await connect(name, context);
    const expectTimeouts = async (): Promise<void> => {
      // Timers fire in order, also on a busy machine.
      const short = await Promise.race([outcomes(client, { timeoutMs: 300 }), sleep(1_500, ['still waiting'])]);
      for (const outcome of short) expect(outcome).toMatch(client.timedOut);
    };
    const port = await client.crash();
    await expectTimeouts();
    await listenInSilence(port, defer);
    await expectTimeouts();

    const stop = new AbortController();
    const long = outcomes(client, { timeoutMs: 600_000, signal: stop.signal });
    const readers = await Promise.all(client.iterators.map((begin) => read(begin())));
    await Promise.all(readers.map((leave) => leave()));
    const warnings = () => logger.lines.filter(({ code }) => code === 'NO_PROGRESS');
    await until(() => warnings().length > 0, 'a warning');
    stop.abort();
    for (const outcome of await long) expect(outcome).not.toMatch(/^\w+ ok$/);
    context.expect(warnings()).toMatchObject([{ level: 'warn', message: expect.stringContaining('127.0.0.1:') }]);
  });
});
