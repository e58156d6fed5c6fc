// A user's program, of which the soak `upgrades` runs one beside each node, with the packages of that node's release. It
// is a server of `openRaft`, a member of a tracker's channel, and a client of the stores on all three nodes. It may use
// only what the last release has too.
//
// The soak calls the functions in `calls` with `POST /v1/NAME`.
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { ChatClient } from '@grp/chat';
import { DfsClient } from '@grp/dfs';
import { connectKv } from '@grp/kv';
import { openRaft } from '@grp/raft';
import { openTrackerClient } from '@grp/tracker';

/** The program's argument, as JSON. */
interface ProgramSettings {
  readonly id: string;
  readonly port: number;
  readonly dataDir: string;
  readonly key: string | undefined;
  readonly raft: Readonly<Record<string, string>>;
  readonly kv: readonly string[];
  readonly dfs: readonly string[];
  readonly chat: readonly string[];
  readonly tracker: string;
}

const settings = JSON.parse(process.argv[2] ?? '') as ProgramSettings;
const { id, dataDir } = settings;
const secured = settings.key === undefined ? {} : { keys: [settings.key] };

// A snapshot with a `Set` needs format level 4. A server of the last release asks the leader for that level.
let notes = new Set<string>();
const stateMachine = {
  apply: (note: string) => notes.add(note).size,
  query: () => [...notes],
  snapshot: () => notes,
  restore: (saved: Set<string>) => void (notes = saved),
};
const server = await openRaft({ id, servers: settings.raft, dataDir: `${dataDir}/raft`, stateMachine, ...secured });
const kv = connectKv({ servers: settings.kv });
const files = new DfsClient({ servers: settings.dfs, ...secured });
const member = await openTrackerClient({ tracker: settings.tracker, nick: id, dataDir: `${dataDir}/tracker` });
await member.join('tea', { create: true });
let chat: ChatClient | undefined;

interface Request {
  readonly note: string;
  /** The session in the chat. */
  readonly token: string;
  /** The next leader. */
  readonly to: string;
}

const calls: Readonly<Record<string, (request: Request) => Promise<object>>> = {
  /** Stores a note everywhere. If this fails, the soak repeats it. */
  async write({ note, token }) {
    chat ??= new ChatClient({ servers: settings.chat, token });
    await server.propose(note);
    await kv.put(`notes/${note}`, note);
    await files.put(`notes/${note}`, Buffer.from(note));
    await chat.join('notes');
    await chat.send('notes', note);
    return {};
  },
  /** Returns the notes that each store has. */
  async read() {
    const entries = await kv.list({ prefix: 'notes/' });
    const inKv = entries.map(({ value }) => value);
    const inFiles: string[] = [];
    const listed = await files.list('notes/');
    for (const { name } of listed.files) inFiles.push(Buffer.from(await files.read(name)).toString());
    return { raft: await server.read('all'), kv: inKv, files: inFiles };
  },
  async status() {
    const { role, leader } = server.raft.status();
    return { role, leader, members: member.group('tea')?.view.members.map(({ nick }) => nick) };
  },
  transfer: async ({ to }) => ({ isDone: await server.raft.transfer(to) }),
  async snapshot() {
    server.raft.snapshot();
    return {};
  },
  verify: () => server.verify(),
};

createServer(async (request, response) => {
  try {
    const result = await calls[request.url?.replace('/v1/', '') ?? '']?.((await json(request)) as Request);
    response.end(JSON.stringify(result));
  } catch (cause) {
    response.writeHead(503).end(String(cause));
  }
}).listen(settings.port, '127.0.0.1');

process.once('SIGTERM', () => void server.close().finally(() => process.exit()));
