// A client of the simulated file store, which generates the workload of a run (run.ts).
//
// The client loops: it pauses, picks a random operation on one of a few files, and waits for the result. Puts and gets
// run the real `PutMachine` and `GetMachine` of `@grp/dfs`. These do no I/O, so this file performs their effects over
// the simulated network (calls.ts), and feeds the responses back to them.
//
// A put uploads the content, called a "blob", to several file servers, and then commits it as a new version with the
// metadata service. A get asks that service for the version's "manifest" (its description), and reads the blob from
// one server, while a second server may check its own replica. A small file can instead travel "inline", inside the
// commit and the reply to the lookup.
//
// The results go to the checkers (checkers.ts), and into a history that is checked for linearizability, with each file
// as a register. As in Jepsen, an operation in the history ends with `ok`, with `fail` if it had no effect, or with
// `info` if its outcome is unknown. Every put writes a unique value, so that each read can be traced to one write.
import { drive, type Driver } from '@grp/core';
import { below, chance, pick, fromUtf8, utf8 } from '@grp/core/internal';
import {
  clientConfig,
  type Manifest,
  type MetaReply,
  type MetaRequest,
  type ServerView,
  GetMachine,
  PutMachine,
  type Failure,
  type GetEffect,
  type GetInput,
  type PutEffect,
  type PutInput,
  type PutOptions,
  type WriteAttempts,
} from '@grp/dfs/internal';
import type { Host } from '@grp/sim';
import { digestOf } from './blob-disk.ts';
import { Calls, type Call, type Store } from './calls.ts';

/** Short timeouts, so that stalls and retries happen often in a run of a few seconds. */
const config = clientConfig.resolve({
  stallMs: 60,
  putTimeoutMs: 2_500,
  getTimeoutMs: 2_500,
  retryMs: 20,
  retryMaxMs: 200,
  lateMs: 400,
});
/** Most gets use this short timeout. Otherwise, clients would spend most of their time waiting for lost versions. */
const shortConfig = { ...config, getTimeoutMs: 300 };
/** An upload is sent up to `sendsMax` times. After the nth send, the client waits for n times `resendMs`. */
const resendMs = 60;
const sendsMax = 4;
/** The number of responses into which a server splits a read, so that a read can break off midway. */
const pieces = 3;

/** One process of a client. It runs one operation at a time. */
export class DfsClient {
  readonly #host: Host;
  readonly #store: Store;
  readonly #calls: Calls;
  /** The version and value that this client last saw of each file. A compare-and-set (`cas`) expects them. */
  readonly #seen = new Map<string, { readonly version: number; readonly value: string }>();
  /** The last list of servers that the client has fetched. It may be stale. */
  #serverView: ServerView | undefined;
  /** Counts puts and removals, to make their values and request ids unique. */
  #writeCount = 0;
  #isStopped = false;
  #isBusy = false;
  /** How many gets, puts and removals have ended, whether or not they succeeded. */
  doneCount = 0;

  constructor(host: Host, store: Store) {
    this.#host = host;
    this.#store = store;
    this.#calls = new Calls(host, store);
    this.#scheduleNext();
  }

  /** Lets the current operation finish, but starts no more. */
  stop(): void {
    this.#isStopped = true;
  }

  get isIdle(): boolean {
    return !this.#isBusy;
  }

  #scheduleNext(): void {
    const { clock, random } = this.#host;
    this.#isBusy = false;
    clock.wakeAt(clock.now() + 1 + below(random, 2 * this.#store.settings.pauseMs), () => {
      if (this.#isStopped) return;
      this.#isBusy = true;
      this.#begin();
    });
  }

  /** Starts a random operation: 40% gets, 5% removals, 5% server lists, 30% plain puts and 20% conditional puts. */
  #begin(): void {
    const { random } = this.#host;
    const name = `f${below(random, this.#store.settings.files)}`;
    const draw = below(random, 100);
    if (draw < 40) this.#get(name);
    else if (draw < 45) this.#remove(name);
    else if (draw < 50) this.#refreshView();
    else this.#put(name, draw < 80 ? 'write' : 'cas');
  }

  #end(): void {
    this.doneCount++;
    this.#store.observe({ type: 'ended', client: this.#host.name });
    this.#scheduleNext();
  }

  /** Reads a whole file, and records its value in the history. A file that does not exist is a read without a value. */
  #get(name: string): void {
    const { history, observe, servers } = this.#store;
    const client = this.#host.name;
    const operation = history.begin({ process: client, f: 'read', key: name });
    observe({ type: 'began', client, name });
    // Try a random server first, so that all replicas get read.
    const prefer = [servers[below(this.#host.random, servers.length)] as string];
    const limits = chance(this.#host.random, 0.2) ? config : shortConfig;
    this.#runGet(new GetMachine({ name, isWhole: true, prefer, config: limits, takesContent: true }), (ended) => {
      if ('manifest' in ended) {
        const { version } = ended.manifest;
        const value = ended.content.split('|')[0] as string;
        this.#seen.set(name, { version, value });
        observe({ type: 'seen', client, name, version, digest: digestOf(ended.content), by: 'get' });
        operation.ok(value);
      } else if (ended.code === 'DFS_NOT_FOUND') operation.ok();
      else operation.fail();
      this.#end();
    });
  }

  /** Writes a new value, either unconditionally or as a compare-and-set, and records the outcome in the history. */
  #put(name: string, kind: 'write' | 'cas'): void {
    const { history, observe, settings } = this.#store;
    const { random, incarnation, name: client } = this.#host;
    const replicas = (settings.factors && pick(random, settings.factors)) ?? settings.replicas;
    const value = `${client}.${incarnation}.${++this.#writeCount}`;
    // The padding varies the length. `#get` strips it to recover the value.
    const content = `${value}|${'x'.repeat(below(random, 40))}`;

    const seen = this.#seen.get(name);
    // A conditional put expects either that the file does not exist, or that it has the version last seen. The history
    // records it as the pair [expected value, new value].
    const expectsAbsent = kind === 'cas' && (seen === undefined || chance(random, 0.3));
    const condition = kind === 'write' ? {} : expectsAbsent ? { ifAbsent: true } : { ifVersion: seen?.version };
    const recordedValue = kind === 'write' ? value : [expectsAbsent ? null : (seen?.value ?? null), value];
    const operation = history.begin({ process: client, f: kind, key: name, value: recordedValue });
    observe({ type: 'began', client, name });

    // Vary the options at random, to exercise the different paths of the put machine. `keep` is how many versions of
    // the file to keep. `replayable` says that the content can be sent again, to a server that is chosen later.
    const put = {
      name,
      requestId: value,
      replicas,
      reserveBytes: 0,
      ...condition,
      view: chance(random, 0.5) ? this.#serverView : undefined,
      keep: chance(random, 0.1) ? 1 + below(random, 6) : undefined,
      replayable: chance(random, 0.7),
      inline: chance(random, 0.5) ? { content: utf8(content), sha256: digestOf(content) } : undefined,
    };

    this.#runPut(put, content, (ended) => {
      if (typeof ended === 'number') {
        this.#seen.set(name, { version: ended, value });
        observe({ type: 'seen', client, name, version: ended, digest: digestOf(content), by: 'put' });
        operation.ok(kind === 'cas' ? true : undefined);
      } else if (ended.code === 'DFS_CONFLICT' && kind === 'cas') operation.ok(false);
      // These two errors mean that nothing was committed. After any other, the put may have taken effect.
      else if (ended.code === 'DFS_NO_SERVERS' || ended.code === 'DFS_NO_QUORUM') operation.fail();
      else operation.info();
      this.#end();
    });
  }

  #remove(name: string): void {
    const { history, observe } = this.#store;
    const { name: client, incarnation } = this.#host;
    // In the history, a removal is a write without a value.
    const operation = history.begin({ process: client, f: 'write', key: name });
    observe({ type: 'began', client, name });
    const requestId = `${client}-${incarnation}-rm-${++this.#writeCount}`;
    const done = (reply: MetaReply | undefined): void => {
      if (reply?.kind === 'committed' || reply?.kind === 'not-found') operation.ok();
      else operation.info();
      this.#seen.delete(name);
      this.#end();
    };
    this.#calls.request({ kind: 'remove', name, requestId }, done, this.#calls.beginWrite());
  }

  /** Fetches the list of servers, so that later puts can choose their servers without asking the metadata service. */
  #refreshView(): void {
    this.#calls.request({ kind: 'servers' }, (reply) => {
      if (reply?.kind === 'servers-listed') this.#serverView = reply.view;
      this.#scheduleNext();
    });
  }

  /** Runs a `PutMachine` over the simulated network. Calls `ended` with the new version or the failure. */
  #runPut(
    put: Omit<PutOptions, 'config' | 'random'>,
    content: string,
    ended: (outcome: number | Failure) => void,
  ): void {
    const { clock, random, name } = this.#host;
    const streams = new Map<number, Call>();
    // All metadata requests of this put share one record of attempts, so that it takes effect at most once.
    const write = this.#calls.beginWrite();

    // A real client streams the content to each server. Here a "stream" is a single message, which the network can
    // lose, so it is retransmitted until the machine closes the stream or `sendsMax` is reached.
    // `stream` is the machine's number for it, and `epoch` is the log position at which the put was ordered.
    const open = ({ stream, to, blob, epoch }: Extract<PutEffect, { type: 'open-stream' }>): void => {
      const call = this.#calls.ask(to.address, 'put', { blob, epoch, content }, (response) => {
        if (typeof response === 'string') driver.push({ type: 'stream-failed', stream, problem: response });
        else if ('bytes' in response) driver.push({ type: 'moved', stream, bytes: response.bytes });
        else driver.push({ type: 'stored', stream, ack: response });
      });
      streams.set(stream, call);
      const scheduleResend = (sends: number): void =>
        void clock.wakeAt(clock.now() + resendMs * sends, () => {
          if (!streams.has(stream)) return;
          if (sends < sendsMax) {
            call.repeat();
            scheduleResend(sends + 1);
          } else driver.push({ type: 'stream-failed', stream, problem: 'unreachable' });
        });
      scheduleResend(1);
    };

    const perform = (effect: PutEffect): void => {
      if (effect.type === 'request') this.#request(effect, driver, write);
      else if (effect.type === 'open-stream') open(effect);
      else if (effect.type === 'close-stream') {
        streams.get(effect.stream)?.end();
        streams.delete(effect.stream);
      } else if (effect.type === 'late') {
        // A server has stored a replica that was not part of the commit.
        this.#calls.request({ kind: 'add-holders', items: [{ blob: effect.blob, ack: effect.ack }] });
      } else if (effect.type === 'done') ended(effect.version);
      else if (effect.type === 'failed') ended(effect.failure);
      else if (effect.type === 'closed') {
        for (const call of streams.values()) call.end();
        streams.clear();
        driver.stop();
      }
    };

    const onFatal = (cause: unknown): void => this.#store.onFatal(name, cause);
    const machine = new PutMachine({ ...put, config, random });
    const driver: Driver<PutInput> = drive({ machine, clock, perform, onFatal });
    driver.push({ type: 'start' });
    // The content is already in memory, so the machine's source ends immediately.
    driver.push({ type: 'source', bytes: content.length });
    driver.push({ type: 'source-ended', bytes: content.length, sha256: digestOf(content) });
  }

  /** Runs a `GetMachine` over the simulated network. Calls `ended` with the file or the failure. */
  #runGet(
    machine: GetMachine,
    ended: (outcome: { readonly manifest: Manifest; readonly content: string } | Failure) => void,
  ): void {
    const { clock, name } = this.#host;
    let manifest: Manifest | undefined;
    let content = '';
    const calls = new Map<number, Call>();

    // The machine numbers its reads and checks, in the fields `read` and `check`. `calls` uses these numbers as keys.
    const read = ({ read, from, blob, offset, length }: Extract<GetEffect, { type: 'read' }>): void => {
      // Only the next piece in order is accepted, so duplicates and pieces that arrive early are ignored.
      let received = 0;
      const call = this.#calls.ask(from.address, 'read', { blob, offset, length, pieces }, (response) => {
        if (typeof response === 'string') driver.push({ type: 'read-failed', read, problem: response });
        else if (response.offset === offset + received) {
          received += response.content.length;
          content += response.content;
          driver.push({ type: 'data', read, bytes: received });
        }
      });
      calls.set(read, call);
    };
    const check = ({ check, at, blob }: Extract<GetEffect, { type: 'check' }>): void => {
      const call = this.#calls.ask(at.address, 'check', blob, (response) => {
        if (typeof response === 'string') driver.push({ type: 'check-failed', check, problem: response });
        else driver.push({ type: 'checked', check, sha256: response.sha256 });
      });
      calls.set(check, call);
    };

    const perform = (effect: GetEffect): void => {
      if (effect.type === 'request') {
        if (this.#store.settings.reports || effect.request.kind !== 'rot-report') this.#request(effect, driver);
      } else if (effect.type === 'found') manifest = effect.manifest;
      else if (effect.type === 'take') {
        // The reply to the lookup has brought the content with it, so nothing needs to be read from a server.
        content = fromUtf8(effect.content) ?? '';
        driver.push({ type: 'taken', isGood: digestOf(content) === effect.sha256 });
      } else if (effect.type === 'read') read(effect);
      else if (effect.type === 'check') check(effect);
      else if (effect.type === 'cancel') calls.get(effect.read)?.end();
      else if (effect.type === 'digest-whole') driver.push({ type: 'whole', sha256: digestOf(content) });
      else if (effect.type === 'done') ended({ manifest: manifest as Manifest, content });
      else if (effect.type === 'failed') ended(effect.failure);
      else {
        // The machine's last effect, `closed`.
        for (const call of calls.values()) call.end();
        driver.stop();
      }
    };

    const onFatal = (cause: unknown): void => this.#store.onFatal(name, cause);
    const driver: Driver<GetInput> = drive({ machine, clock, perform, onFatal });
    driver.push({ type: 'start' });
  }

  /** Performs the `request` effect of a put or get machine, and feeds the reply back to that machine. */
  #request(
    { call, request }: { readonly call: number; readonly request: MetaRequest },
    driver: Driver<
      | { readonly type: 'unanswered'; readonly call: number }
      | { readonly type: 'reply'; readonly call: number; readonly reply: MetaReply }
    >,
    write?: WriteAttempts,
  ): void {
    const done = (reply: MetaReply | undefined): void =>
      void driver.push(reply === undefined ? { type: 'unanswered', call } : { type: 'reply', call, reply });
    this.#calls.request(request, done, write);
  }
}
