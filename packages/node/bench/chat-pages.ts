// Measures whether one node with default settings serves many open chat pages while people have many conversations:
// `npm run bench -- chat-pages [--pages 2500] [--conversations 10000] [--seconds 9] [--turns 5] [--json]`.
//
// Each page belongs to a different account. It logs in, loads what the real page loads, keeps a stream of the room
// `general`, and asks for its rooms every 3 seconds. In each turn, somebody writes to `general`. The pages do not mark
// that message as read, like pages in a background tab. Most of the time goes into the password hashes of the logins.
//
// The exit code is 8 if a request fails, a page misses a message, or more than 1% of the lists take longer than 3 seconds.
import { writeFileSync } from 'node:fs';
import { Agent, request, type IncomingMessage } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { parseArgs } from 'node:util';
import { createPasswordHasher } from '@grp/chat/internal';
import { importChat } from '@grp/chat-server';
import {
  atLeast,
  atMost,
  BenchProcess,
  pause,
  percentile,
  readCpuSeconds,
  report,
  round,
} from '@grp/testkit/bench/measuring';
import { turnOptions } from '@grp/testkit/bench/turns';

const { values } = parseArgs({
  options: {
    ...turnOptions,
    pages: { type: 'string', default: '2500' },
    conversations: { type: 'string', default: '10000' },
    seconds: { type: 'string', default: '9' },
    dir: { type: 'string', default: tmpdir() },
  },
});
const plan = {
  pages: Number(values.pages),
  conversations: Number(values.conversations),
  seconds: Number(values.seconds),
  turns: Number(values.turns),
};
/** As in the page's `ChatStore`. */
const roomsEveryMs = 3_000;
const timeoutMs = 20_000;
const publicRooms = ['general', ...Array.from({ length: 9 }, (_, at) => `room-${at}`)];
const password = 'password of the bench';
const openingAtOnce = 4;
/** With few pages, further accounts are needed so that each conversation has its own pair. */
const accountCount = Math.max(plan.pages, Math.ceil(Math.sqrt(2 * plan.conversations)) + 2);

const nameOf = (account: number): string => `person-${account}`;

/** Yields an export in which everybody is in `general`, and each conversation has a message that one side has not read. */
function* exportLines(passwordHash: string): Generator<object, void, void> {
  const at = new Date().toISOString();
  yield { schema: 'grp.chat.export/2', index: accountCount + plan.conversations, at };
  for (let index = 1; index <= accountCount; index++) {
    yield { type: 'account', name: nameOf(index), createdAt: at, index, passwordIndex: index, passwordHash };
  }
  for (const name of publicRooms) yield { type: 'room', name, createdAt: at };
  for (let account = 1; account <= accountCount; account++) yield { type: 'member', room: 'general', account, read: 0 };

  for (let number = 0; number < plan.conversations; number++) {
    // The accounts form a ring. Each writes to its neighbour, then to the account after that one, and so on.
    const from = 1 + (number % accountCount);
    const to = 1 + ((from + Math.floor(number / accountCount)) % accountCount);
    const room = `@${Math.min(from, to)}:${Math.max(from, to)}`;
    const [index, id] = [accountCount + 1 + number, idOf(number)];
    yield { type: 'room', name: room, createdAt: at };
    yield { type: 'member', room, account: from, read: 1 };
    yield { type: 'member', room, account: to, read: 0 };
    yield { type: 'message', room, sequence: 1, index, id, from: nameOf(from), text: 'hello', at };
  }
  yield {
    type: 'end',
    accounts: accountCount,
    rooms: publicRooms.length + plan.conversations,
    members: accountCount + 2 * plan.conversations,
    messages: plan.conversations,
  };
}

function idOf(number: number): string {
  return number.toString(16).padStart(32, '0');
}

/** The requests of one browser, which has a connection for its stream and another one for everything else. */
class Page {
  readonly #web: string;
  readonly #agent = new Agent({ keepAlive: true });
  #cookie = '';
  /** The sequence of the last message that the stream has brought. */
  heard = 0;

  constructor(web: string) {
    this.#web = web;
  }

  async open(name: string): Promise<void> {
    await this.ask('/api/session', { name, password });
    for (const path of ['rooms', 'users', 'rooms/people?room=general', 'messages?room=general&limit=100']) {
      await this.ask(`/api/${path}`);
    }
    const stream = await this.#send('/api/stream?room=general');
    stream.on('error', () => {}); // a broken stream shows as a missed message
    stream.on('data', (chunk: Buffer) => {
      for (const [, sequence] of chunk.toString().matchAll(/^id: (\d+)$/gm)) this.heard = Number(sequence);
    });
  }

  async ask(path: string, body?: object): Promise<string> {
    return text(await this.#send(path, body, AbortSignal.timeout(timeoutMs)));
  }

  close(): void {
    this.#agent.destroy();
  }

  async #send(path: string, body?: object, signal?: AbortSignal): Promise<IncomingMessage> {
    const headers = { cookie: this.#cookie, ...(body && { 'content-type': 'application/json', origin: this.#web }) };
    const options = { method: body === undefined ? 'GET' : 'POST', headers, agent: this.#agent, signal };
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request(this.#web + path, options, resolve)
        .on('error', reject)
        .end(body && JSON.stringify(body));
    });
    if (response.statusCode !== 200) throw new Error(`${path}: ${response.statusCode} ${await text(response)}`);
    this.#cookie = response.headers['set-cookie']?.[0]?.split(';')[0] ?? this.#cookie;
    return response;
  }
}

async function openPages(web: string): Promise<readonly Page[]> {
  const pages = Array.from({ length: plan.pages }, () => new Page(web));
  const waiting = pages.entries();
  const openWaiting = async (): Promise<void> => {
    for (const [at, page] of waiting) await page.open(nameOf(at + 1));
  };
  await Promise.all(Array.from({ length: openingAtOnce }, openWaiting));
  return pages;
}

/** Spreads the polls of all pages evenly over time, and sends one message meanwhile. */
async function measureTurn(pages: readonly Page[], pid: number, turn: number) {
  const [startedAt, cpuBefore] = [performance.now(), readCpuSeconds([pid])];
  const rounds = Math.ceil((plan.seconds * 1_000) / roomsEveryMs);
  const latencies: number[] = [];
  const failed = new Set<Page>();
  const ask = async (page: Page, path: string, body?: object): Promise<void> => {
    await page.ask(path, body).catch((cause: unknown) => {
      if (failed.add(page).size === 1) process.stderr.write(`Fault: a request of a page failed: ${String(cause)}\n`);
    });
  };
  const poll = async (page: Page, at: number): Promise<void> => {
    for (let count = 0; count < rounds; count++) {
      // A latency counts from the time at which the poll was due, so that a node which falls behind cannot hide it.
      const dueAt = startedAt + (count + at / pages.length) * roomsEveryMs;
      await pause(Math.max(0, dueAt - performance.now()));
      const from = Math.min(dueAt, performance.now());
      await ask(page, '/api/rooms');
      latencies.push(performance.now() - from);
    }
  };
  const message = { room: 'general', text: 'to everybody', id: idOf(plan.conversations + turn) };
  await Promise.all([...pages.map(poll), ask(pages.at(-1) as Page, '/api/messages', message)]);

  const seconds = (performance.now() - startedAt) / 1_000;
  return {
    served: pages.filter((page) => page.heard === turn + 1 && !failed.has(page)).length,
    p50Ms: round(percentile(latencies, 0.5), 1),
    p99Ms: round(percentile(latencies, 0.99), 1),
    cpuPercent: Math.round((100 * (readCpuSeconds([pid]) - cpuBefore)) / seconds),
  };
}

await report({ name: 'chat-pages', isJson: values.json, dir: values.dir, plan }, async (folder) => {
  const [file, dataDir, name] = [join(folder, 'chat.jsonl'), join(folder, 'data'), 'n1'];
  const lines = exportLines(await createPasswordHasher().hash(password));
  writeFileSync(file, Array.from(lines, (line) => `${JSON.stringify(line)}\n`).join(''));
  await importChat({ file, dataDir, name });

  const script = new URL('./chat-pages-node.ts', import.meta.url);
  const node = new BenchProcess<{ ready: object; address: { web: string } }>(script, { dataDir, name });
  await node.response('ready');
  const pages = await openPages((await node.ask('address')).web);
  const turns: Awaited<ReturnType<typeof measureTurn>>[] = [];
  for (let turn = 0; turn < plan.turns; turn++) turns.push(await measureTurn(pages, node.pid, turn));
  for (const page of pages) page.close();
  await node.end();

  const [pageCount, conversationCount] = [plan.pages, plan.conversations].map((count) => count.toLocaleString('en'));
  const what = `Chat: ${pageCount} open pages, ${conversationCount} conversations`;
  const p99Ms = turns.map((turn) => turn.p99Ms);
  const cpuPercent = turns.map((turn) => turn.cpuPercent);
  return {
    turns,
    table: [
      { what: `${what}, list of rooms, p99`, unit: 'ms', isLessBetter: true, grp: p99Ms },
      { what: `${what}, the node's use of one core`, unit: '%', isLessBetter: true, grp: cpuPercent },
    ],
    promises: [
      ...atLeast('pages that got every list and message', plan.pages, Math.min(...turns.map(({ served }) => served))),
      ...atMost('p99 of a list of rooms in ms', roomsEveryMs, Math.max(...p99Ms)),
    ],
  };
});
