// The web page's uploads and listings, against a node that is played by the test.
import { setImmediate } from 'node:timers/promises';
import { afterEach, expect, test, vi } from 'vitest';

interface Upload {
  readonly taken: { readonly choose: (reply: string) => void } | undefined;
  readonly cancel: () => void;
}

interface FileStore {
  readonly uploads: { readonly value: readonly Upload[] };
  readonly files: { readonly value: readonly { readonly name: string }[] | undefined };
  readonly notice: { readonly value: { readonly text: string } | undefined };
  upload(files: readonly File[]): void;
  attach(file: File, folder: string): Promise<unknown>;
  open(room: undefined): Promise<void>;
  more(): Promise<void>;
  poll(): Promise<void>;
}

// Their types need those of a browser, which the other tests do not have.
const [storeFile, requestsFile] = ['../page/web/file-store.ts', '../page/web/requests.ts'];
const { FileStore } = (await import(storeFile)) as { FileStore: new (sessions: object, outbox: object) => FileStore };
const { ApiError } = (await import(requestsFile)) as { ApiError: new (...parts: [string, string, boolean]) => Error };

afterEach(() => void vi.unstubAllGlobals());

const fileOf = (name: string): File => new File(['content'], name);

/**
 * Opens the store for ann.
 * @param authors who has stored each existing file, in version 7. The node denies access to a file of `nobody`.
 * @param pages the response to a listing, by the name after which it starts
 */
function openStore(authors: Record<string, string> = {}, pages: Record<string, object> = { '': { files: [] } }) {
  const puts: Put[] = [];
  class Put extends EventTarget {
    readonly upload = new EventTarget();
    target = '';
    status = 0;
    responseText = '';
    open(_: string, url: string): void {
      this.target = decodeURIComponent(url).replace(/^\/v1\/dfs\/files\/|&request-id=.*$/g, '');
    }
    setRequestHeader(): void {}
    send(): void {
      puts.push(this);
    }
    abort(): void {
      this.dispatchEvent(new Event('abort'));
    }
    respond(status: number, body: object): void {
      [this.status, this.responseText] = [status, JSON.stringify(body)];
      this.dispatchEvent(new Event('load'));
    }
  }
  vi.stubGlobal('XMLHttpRequest', Put);
  vi.stubGlobal('document', { hidden: false });

  const ask = async (path: string): Promise<unknown> => {
    const { pathname, searchParams } = new URL(path, 'http://node');
    if (pathname === '/v1/dfs/files') return pages[searchParams.get('after') ?? ''];
    const author = authors[searchParams.get('name') ?? ''];
    if (author === undefined) throw new ApiError('DFS_NOT_FOUND', 'There is no such file.', false);
    if (author === 'nobody') throw new ApiError('CHAT_FILE_DENIED', 'The room is gone.', false);
    return { versions: [{ version: 7, author }] };
  };
  const failures: string[] = [];
  const outbox = { fail: (text: string) => failures.push(text) };
  const store = new FileStore({ ask, session: { value: { name: 'ann' } } }, outbox);
  const sent = async (): Promise<readonly string[]> => {
    await setImmediate();
    return puts.map(({ target }) => target);
  };
  return { store, puts, failures, sent };
}

test.each([
  ['a free name', {}, 'a.txt?if-absent=true'],
  ["the user's own file", { 'a.txt': 'ann' }, 'a.txt?if-version=7'],
  ['the file of an earlier room', { 'a.txt': 'nobody' }, 'a (2).txt?if-absent=true'],
  ['a copy that belongs to another user', { 'a.txt': 'nobody', 'a (2).txt': 'bob' }, 'a (3).txt?if-absent=true'],
])('an upload that meets %s asks no question', async (_, authors, target) => {
  const { store, sent } = openStore(authors);
  store.upload([fileOf('a.txt')]);
  expect(await sent()).toEqual([target]);
});

test.each([
  ['replace', 'a.txt?if-version=7'],
  ['keep both', 'a (2).txt?if-absent=true'],
])("an upload that meets another user's file waits for the reply: %s", async (reply, target) => {
  const { store, sent } = openStore({ 'a.txt': 'bob' });
  store.upload([fileOf('a.txt')]);
  expect(await sent()).toEqual([]);
  store.uploads.value[0]?.taken?.choose(reply);
  expect(await sent()).toEqual([target]);
});

test('an upload that is cancelled at the question sends nothing', async () => {
  const { store, sent } = openStore({ 'a.txt': 'bob' });
  store.upload([fileOf('a.txt')]);
  await sent();
  store.uploads.value[0]?.cancel();
  expect(await sent()).toEqual([]);
  expect(store.notice.value?.text).toBe('The upload of a.txt is cancelled.');
});

test("an attachment does not even replace the user's own file", async () => {
  const { store, puts, sent } = openStore({ 'room/a.txt': 'ann' });
  const stored = store.attach(fileOf('a.txt'), 'room/');
  await sent();
  puts[0]?.respond(200, { version: 8 });
  expect(await stored).toEqual({ path: 'room/a (2).txt', version: 8 });
});

test('if somebody takes the name of a copy meanwhile, the upload moves on without asking again', async () => {
  const authors: Record<string, string> = { 'a.txt': 'bob' };
  const { store, puts, sent } = openStore(authors);
  store.upload([fileOf('a.txt')]);
  await sent();
  store.uploads.value[0]?.taken?.choose('keep both');
  await sent();
  authors['a (2).txt'] = 'cleo';
  puts[0]?.respond(409, { error: { code: 'DFS_CONFLICT', message: 'It exists.' } });
  expect(await sent()).toEqual(['a (2).txt?if-absent=true', 'a (3).txt?if-absent=true']);
});

test('three files are sent at a time, and each way to end frees a place', async () => {
  const { store, puts, failures, sent } = openStore();
  store.upload('a b c d e f g h'.split(' ').map(fileOf));
  const names = async (): Promise<string> => (await sent()).map(([name]) => name).join('');
  expect(await names()).toBe('abc');

  const [, , c, d] = store.uploads.value;
  d?.cancel(); // It was only waiting, so it frees nothing.
  expect(await names()).toBe('abc');
  puts[0]?.respond(200, { version: 1 });
  expect(await names()).toBe('abce');
  puts[1]?.respond(400, { error: { code: 'DFS_NAME_INVALID', message: 'Bad name.' } });
  expect(await names()).toBe('abcef');
  c?.cancel();
  expect(await names()).toBe('abcefg');
  expect(failures).toEqual(['b is not stored: Bad name.']);
});

test('a listing skips empty pages, and a refresh keeps as many files as are shown', async () => {
  const { store } = openStore(
    {},
    {
      '': { files: [], next: 'a' },
      a: { files: [{ name: 'b' }], next: 'b' },
      b: { files: [], next: 'c' },
      c: { files: [{ name: 'd' }], next: 'd' },
      d: { files: [{ name: 'e' }] },
    },
  );
  const listed = (): string | undefined => store.files.value?.map(({ name }) => name).join('');
  await store.open(undefined);
  expect(listed()).toBe('b');
  await store.more();
  expect(listed()).toBe('bd');
  await store.poll();
  expect(listed()).toBe('bd');
});
