// Writes to the hosts of mixed-cluster.ts, remembers what they have acknowledged, and checks that each host serves it.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { ChatClient } from '@grp/chat';
import { connectKv } from '@grp/kv';
import { eventually } from '@grp/testkit/until';
import { askS3, type S3Key } from '../../released/objects.ts';
import { addressOf, ask, askProgram, hosts, http, type Name } from './mixed-cluster.ts';

const password = 'correct horse battery';
const longWait = { timeoutMs: 120_000 };

export class Data {
  readonly #chatServers = hosts.map((name) => addressOf(name, 'chat'));
  readonly #ann = new ChatClient({ servers: this.#chatServers });
  readonly #eve = new ChatClient({ servers: this.#chatServers });
  readonly #kv = connectKv({ servers: hosts.map((name) => addressOf(name, 'http')), ...longWait });
  /** Each round of writes adds one note to every store. */
  readonly #notes: string[] = [];
  readonly #files = new Map<string, Buffer>();
  /** The sequence number of the last multicast. */
  #sequence = 0;
  #turn = 0;

  /** Creates accounts, a private room, an S3 object in parts, and a ban at the tracker. */
  async begin(): Promise<void> {
    for (const [name, client] of Object.entries({ ann: this.#ann, eve: this.#eve })) {
      await client.register(name, password, longWait);
      await client.login(name, password, longWait);
    }
    await this.#ann.createRoom('board', longWait);
    await this.#ann.send('board', 'the salaries', longWait);

    const key = (await eventually(() => ask('a', '/v1/dfs/key', { user: 'ann' }))) as unknown as S3Key;
    const s3 = (what: string, input: object) => askS3(`http://${addressOf('a', 's3')}`, { s3: what, input, key });
    const [object, Body] = [{ Bucket: 'photos', Key: 'film' }, randomBytes(300_000)];
    await s3('CreateBucket', object);
    const { UploadId } = await s3('CreateMultipartUpload', object);
    const { ETag } = await s3('UploadPart', { ...object, UploadId, PartNumber: 1, Body });
    await s3('CompleteMultipartUpload', { ...object, UploadId, MultipartUpload: { Parts: [{ PartNumber: 1, ETag }] } });
    this.#files.set('photos/film', Body);

    await ask('a', '/v1/tracker/ban', { group: 'tea', nick: 'mallory' });
  }

  /** Writes while `action` runs, and for two more rounds through each host. */
  async writeDuring(action: () => Promise<unknown>): Promise<void> {
    let lastRound = Infinity;
    const write = async (): Promise<void> => {
      for (; this.#notes.length < lastRound; await sleep(200)) await this.#writeRound();
    };
    const act = (): Promise<unknown> => action().finally(() => (lastRound = this.#notes.length + 2 * hosts.length));
    await Promise.all([write(), act()]);
  }

  /** Deletes a room, which needs format level 4, and changes a replication factor, which needs level 5. */
  async useNewerLevels(name: Name): Promise<void> {
    await this.#ann.createRoom('brief', longWait);
    await this.#ann.deleteRoom('brief', longWait);
    const file = `brief-${this.#notes.length}`;
    await eventually(() => http(name, `/v1/dfs/files/${file}`, { method: 'PUT', body: randomBytes(40_000) }));
    await eventually(() => ask(name, '/v1/dfs/setrep', { replicas: 2, prefix: file, lower: true }));
  }

  /** Reads everything through each host. No write may be under way. */
  async check(): Promise<void> {
    await Promise.all(hosts.flatMap((name) => [this.#checkNode(name), this.#checkProgram(name)]));
    await eventually(() => this.#checkMulticasts());
    assert.match(JSON.stringify(await ask('a', '/v1/tracker/policy?group=tea')), /mallory/);
  }

  async close(): Promise<void> {
    this.#ann.close();
    this.#eve.close();
    await this.#kv.close();
  }

  /** Tries one host after the other until one succeeds. */
  #onAnyHost<Result>(attempt: (name: Name) => Promise<Result>): Promise<Result> {
    return eventually(() => attempt(hosts[this.#turn++ % hosts.length] as Name));
  }

  async #writeRound(): Promise<void> {
    const round = this.#notes.length;
    const note = `note-${round}`;
    this.#turn = round;
    await this.#onAnyHost((name) => askProgram(name, 'write', { note, token: this.#ann.token }));
    await this.#ann.send('general', note, longWait);
    const [file, body] = [`file-${round % 12}`, randomBytes(round % 2 === 0 ? 100 : 100_000)];
    await this.#onAnyHost((name) => http(name, `/v1/dfs/files/${file}`, { method: 'PUT', body }));
    this.#files.set(file, body);
    const { sequence } = await this.#onAnyHost((name) => ask(name, '/v1/gms/mcast', { payload: note }));
    assert.ok(Number(sequence) > this.#sequence, 'the multicast group has begun anew');
    this.#sequence = Number(sequence);
    await this.#mixCommands(round);
    this.#notes.push(note);
  }

  /** Commands of many kinds, for the comparison of replicas. Some are refused, which is an outcome, too. */
  async #mixCommands(round: number): Promise<void> {
    const key = `key-${round % 7}`;
    const lease = round % 4 === 0 ? await this.#kv.grantLease({ ttlMs: 2_000 }) : undefined;
    const revision = await this.#kv.put(key, `${round}`, { lease: lease?.id });
    await this.#kv.txn({ if: [{ key, value: `${round - (round % 2)}` }], do: [{ delete: `key-${round % 5}` }] });
    if (round % 20 === 19) await this.#kv.compact(revision).catch(() => {});
    const room = `room-${round % 3}`;
    await this.#ann.join(room, longWait);
    const { sequence } = await this.#ann.send(room, `message ${round}`, longWait);
    if (round % 5 === 0) await this.#ann.deleteMessage(room, sequence + (round % 2), longWait).catch(() => {});
    if (round % 7 === 0) await this.#ann.markRead(room, sequence, longWait);
    const change = round % 5 === 0 ? { method: 'DELETE' } : { method: 'PUT', body: randomBytes(40_000) };
    await http(hosts[round % 3] as Name, `/v1/dfs/files/passing-${round % 2}`, change).catch(() => {});
  }

  async #checkNode(name: Name): Promise<void> {
    for (const [file, content] of this.#files) {
      const found = await eventually(async () => (await http(name, `/v1/dfs/files/${file}`)).arrayBuffer());
      assert.ok(content.equals(new Uint8Array(found)), `${file} through ${name}`);
    }
    const eve = new ChatClient({ servers: [addressOf(name, 'chat')], token: this.#eve.token });
    const readRoom = async (room: string) => (await eventually(() => eve.history(room))).map(({ text }) => text);
    try {
      assert.deepEqual(await readRoom('general'), this.#notes, `messages through ${name}`);
      // A note that was repeated on another host can be there twice.
      assert.deepEqual(new Set(await readRoom('notes')), new Set(this.#notes), `notes in the chat through ${name}`);
      await assert.rejects(eve.history('board', longWait), { code: 'CHAT_ROOM_DENIED' });
    } finally {
      eve.close();
    }
  }

  async #checkProgram(name: Name): Promise<void> {
    for (const [store, notes] of Object.entries(await eventually(() => askProgram(name, 'read')))) {
      assert.deepEqual(new Set(notes as string[]), new Set(this.#notes), `notes in ${store} through ${name}`);
    }
    await eventually(async () => {
      const { members } = await askProgram(name, 'status');
      const isComplete = isDeepStrictEqual(new Set(members as string[]), new Set(hosts));
      if (!isComplete) throw new Error(`at the tracker, ${name} sees ${String(members)}`);
    });
  }

  /** All nodes must have delivered the same multicasts in the same order. */
  async #checkMulticasts(): Promise<void> {
    const views = await Promise.all(hosts.map((name) => ask(name, '/v1/gms/view')));
    const marks = views.map(({ delivered }) => delivered as { readonly sequence: number; readonly orderHash: string });
    if (marks.some(({ sequence }) => sequence < this.#sequence)) throw new Error(`delivered: ${JSON.stringify(marks)}`);
    for (const mark of marks) assert.deepEqual(mark, marks[0]);
  }
}
