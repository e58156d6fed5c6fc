import {
  chmodSync,
  chownSync,
  existsSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { dfsError } from '@grp/dfs/internal';
import { expect, test } from 'vitest';
import { fetchFile, checkName, filePath, getBytes, openSource } from '../src/commands/dfs/files.ts';
import { TransferProgress, openTarget } from '../src/frame/transfer.ts';
import { parseRange } from '../src/commands/dfs/index.ts';
import { parseDirectory, parsePath } from '../src/frame/paths.ts';

const folder = (): string => mkdtempSync(join(tmpdir(), 'grp-dfs-unit-'));

test('ranges', () => {
  expect(['0-99', '100-', '-100'].map((text) => parseRange(text))).toEqual(['bytes=0-99', 'bytes=100-', 'bytes=-100']);
  for (const text of ['', '-', '9-1', 'a-b', '1,2', '0-1-2']) {
    expect(() => parseRange(text)).toThrow(expect.objectContaining({ code: 'DFS_RANGE' }));
  }
});

test('names that are none never reach a node', async () => {
  expect(filePath(await checkName('a/b c?.txt'), { version: 3 })).toBe('/v1/dfs/files/a%2Fb%20c%3F.txt?version=3');
  for (const name of ['', '../x', 'a/../b', '/x', 'a\0b', 'x'.repeat(1_025), 'was\uFFFDlatin1']) {
    await expect(checkName(name)).rejects.toMatchObject({ code: 'DFS_NAME_INVALID' });
  }
});

test('a target appears whole, in the place of what was there, and nothing is left of one that was given up', async () => {
  const at = folder();
  writeFileSync(join(at, 'old'), 'old');
  const given = await openTarget(join(at, 'old'), 'a/name');
  await given.write(Buffer.from('new'));
  expect(readFileSync(join(at, 'old'), 'utf8')).toBe('old');
  await given.discard();
  expect([readdirSync(at), readFileSync(join(at, 'old'), 'utf8')]).toEqual([['old'], 'old']);
  const kept = await openTarget(join(at, 'old'), 'a/name');
  await kept.write(Buffer.from('new'));
  await kept.finish();
  await kept.discard();
  expect([readdirSync(at), readFileSync(join(at, 'old'), 'utf8')]).toEqual([['old'], 'new']);
});

test('a process that ends now takes its half of a file along, and never a whole one', async () => {
  const at = folder();
  const given = await openTarget(join(at, 'a'), 'a');
  await given.write(Buffer.from('half'));
  given.discardNow();
  const kept = await openTarget(join(at, 'b'), 'b');
  await kept.finish();
  kept.discardNow();
  expect(readdirSync(at)).toEqual(['b']);
  await given.discard();
});

test('a directory gets the last part of the name, and nothing is written beside it', async () => {
  const at = folder();
  mkdirSync(join(at, 'in'));
  for (const name of ['a/b/c.txt', 'a\\c.txt']) {
    const target = await openTarget(join(at, 'in'), name);
    expect(target.path).toBe(join(at, 'in', 'c.txt'));
    await target.discard();
  }
  await expect(openTarget(join(at, 'in'), 'ends/')).rejects.toMatchObject({ code: 'DFS_TARGET_NAME' });
  await expect(openTarget(join(at, 'none', 'x'), 'x')).rejects.toMatchObject({ code: 'DFS_TARGET_UNWRITABLE' });
  writeFileSync(join(at, 'elsewhere'), 'theirs');
  symlinkSync(join(at, 'elsewhere'), join(at, 'in', 'link'));
  const link = { code: 'DFS_TARGET_UNWRITABLE', message: expect.stringContaining('link') };
  await expect(openTarget(join(at, 'in'), 'link')).rejects.toMatchObject(link);
  await expect(openTarget(join(at, 'in', 'link'), 'link', { isNameGiven: false })).rejects.toMatchObject(link);
  expect(readFileSync(join(at, 'elsewhere'), 'utf8')).toBe('theirs');
});

async function save(path: string, text: string, options = {}): Promise<void> {
  const target = await openTarget(path, 'name', options);
  await target.write(Buffer.from(text));
  await target.finish();
}

test('a file that is replaced keeps its permissions, and nobody else can read its draft', async () => {
  const at = folder();
  const readMode = (file: string): number => statSync(join(at, file)).mode & 0o777;
  for (const mode of [0o600, 0o640, 0o755]) {
    writeFileSync(join(at, 'old'), 'old');
    chmodSync(join(at, 'old'), mode);
    const target = await openTarget(join(at, 'old'), 'name');
    expect(readdirSync(at).map(readMode)).toEqual([0o600, mode]);
    await target.finish();
    expect(readMode('old')).toBe(mode);
    rmSync(join(at, 'old'));
  }
  await save(join(at, 'new'), 'new');
  expect(readMode('new')).toBe(0o666 & ~process.umask());
  await save(join(at, 'new'), 'a backup', { isPrivate: true });
  expect(readMode('new')).toBe(0o600);
});

test('a link, and a link to a file that does not exist yet, lead to the file that gets the content', async () => {
  const at = folder();
  symlinkSync('second', join(at, 'first'));
  symlinkSync('file', join(at, 'second'));
  for (const text of ['new', 'newer']) {
    await save(join(at, 'first'), text);
    expect(readFileSync(join(at, 'file'), 'utf8')).toBe(text);
  }
  expect(readdirSync(at)).toEqual(['file', 'first', 'second']);
  symlinkSync('loop', join(at, 'loop'));
  await expect(openTarget(join(at, 'loop'), 'name')).rejects.toMatchObject({ code: 'DFS_TARGET_UNWRITABLE' });
});

test('paths follow links before "..", as in the kernel', async () => {
  const at = realpathSync(folder());
  mkdirSync(join(at, 'app/releases/5'), { recursive: true });
  symlinkSync('releases/5', join(at, 'app/current'));
  symlinkSync('../../config', join(at, 'app/releases/5/config'));
  for (const path of ['app/current/config', 'app/current/../typed']) {
    await save(`${at}/${path}`, path);
    expect(readFileSync(`${at}/${path}`, 'utf8')).toBe(path);
  }
  expect([readdirSync(at), readdirSync(join(at, 'app'))]).toEqual([['app'], ['config', 'current', 'releases']]);
  for (const path of ['../a', 'a..b/', `${at}/app/../a`]) expect(parsePath(path)).toBe(path);

  expect(parseDirectory(`${at}/app/current/../data`)).toBe(join(at, 'app/releases/data'));
  mkdirSync(join(at, 'app/data/raft'), { recursive: true });
  expect(() => parseDirectory(`${at}/app/current/../data`)).toThrow(`${at}/app/data has data`);
});

test('a backup is private also if the file has a second name', async () => {
  const at = folder();
  writeFileSync(join(at, 'one'), 'old', { mode: 0o644 });
  linkSync(join(at, 'one'), join(at, 'two'));
  await save(join(at, 'one'), 'a backup', { isPrivate: true });
  expect(statSync(join(at, 'one')).mode & 0o777).toBe(0o600);
});

test('a file keeps its second name and its owner', async () => {
  const at = folder();
  writeFileSync(join(at, 'one'), 'a longer text');
  linkSync(join(at, 'one'), join(at, 'two'));
  await save(join(at, 'one'), 'new');
  expect(readFileSync(join(at, 'two'), 'utf8')).toBe('new');
  expect(readdirSync(at)).toEqual(['one', 'two']);
  if (process.getuid?.() !== 0) return; // only root can give files to others
  writeFileSync(join(at, 'theirs'), 'old');
  chownSync(join(at, 'theirs'), 65_534, 65_534);
  await save(join(at, 'theirs'), 'new');
  expect(statSync(join(at, 'theirs'))).toMatchObject({ uid: 65_534, gid: 65_534 });
});

test.runIf(process.platform === 'linux')('a file that says that it is empty is stored with its content', async () => {
  for (const file of ['/proc/version', '/sys/kernel/mm/transparent_hugepage/enabled'].filter((path) =>
    existsSync(path),
  )) {
    const source = await openSource(file);
    for (let attempt = 0; attempt < 2; attempt++) {
      expect((await buffer(source.read(() => {}).stream)).equals(readFileSync(file))).toBe(true);
    }
    await source.close();
  }
});

test('a device is written to as it is', async () => {
  const target = await openTarget('/dev/null', 'x');
  await target.write(Buffer.from('bytes'));
  await target.finish();
  expect(existsSync('/dev/null')).toBe(true);
});

test('a directory is refused, with a command that stores it as an archive', async () => {
  const at = join(folder(), 'my photos');
  mkdirSync(at);
  const refused = { code: 'DFS_SOURCE_UNREADABLE', hint: expect.stringContaining(`tar c '${at}' | `) };
  await expect(openSource(at)).rejects.toMatchObject(refused);
});

test('a source that shrinks gives an error instead of its last bytes', async () => {
  const file = join(folder(), 'shrinking');
  writeFileSync(file, Buffer.alloc(3_000_000));
  const source = await openSource(file);
  const { stream } = source.read((bytes) => {
    if (bytes > 0) writeFileSync(file, 'short');
  });
  const reading = (async () => {
    let bytes = 0;
    for await (const piece of stream as AsyncIterable<Buffer>) bytes += piece.length;
    return bytes;
  })();
  await expect(reading).rejects.toMatchObject({ code: 'DFS_SOURCE_CHANGED' });
  await source.close();
});

test('a source that vanishes while it is read gives an error instead of its last bytes', async () => {
  const file = join(folder(), 'vanishing');
  writeFileSync(file, Buffer.alloc(3_000_000));
  const source = await openSource(file);
  const { stream } = source.read((bytes) => {
    if (bytes > 0) rmSync(file, { force: true });
  });
  await expect(buffer(stream)).rejects.toMatchObject({
    code: 'DFS_SOURCE_CHANGED',
    message: expect.stringContaining('removed'),
    hint: expect.any(String),
  });
  await source.close();
});

test.each([
  ['breaks off', 100, 60, 'DFS_CUT_SHORT'],
  ['is altered', 100, 100, 'DFS_ALTERED'],
])('a get whose content %s leaves nothing under the final name, nor beside it', async (_what, said, given, code) => {
  const at = folder();
  const headers = { 'content-length': String(said), 'grp-version': '7', etag: `"${'0'.repeat(64)}"` };
  const client = { download: async () => Object.assign(Readable.from([Buffer.alloc(given)]), { headers }) };
  const target = await openTarget(join(at, 'final'), 'name');
  const fetched = fetchFile({
    clients: [client as never],
    name: 'name',
    onFound: () => {},
    write: (bytes) => target.write(bytes),
  });
  await expect(fetched).rejects.toMatchObject({ code, hint: expect.stringContaining('Nothing was saved') });
  expect(existsSync(join(at, 'final'))).toBe(false);
  await target.discard();
  expect(readdirSync(at)).toEqual([]);
});

test('a get continues at the same node as long as bytes arrive', async () => {
  const content = Buffer.from('abcdefghij');
  const get = async (readable: number): Promise<string> => {
    const download = async (_path: string, { headers: { range = '' } }) => {
      const from = Number(/\d+/.exec(range)?.[0] ?? 0);
      const headers = { 'content-length': String(10 - from), 'content-range': `bytes ${from}-9/10` };
      return Object.assign(Readable.from([content.subarray(from, Math.min(from + 3, readable))]), { headers });
    };
    return String((await getBytes([{ download } as never], 'a')).content);
  };
  expect(await get(10)).toBe('abcdefghij');
  await expect(get(7)).rejects.toMatchObject({ code: 'DFS_CUT_SHORT', context: { received: 7 } });
});

test('a get whose target cannot be opened fails, although another node has the content', async () => {
  const headers = { 'content-length': '3', 'grp-version': '7' };
  const client = { download: async () => Object.assign(Readable.from([Buffer.from('one')]), { headers }) };
  const onFound = (): Promise<void> => Promise.reject(new Error('no room for its directory'));
  const get = { name: 'a', clients: [client, { ...client, url: 'other' }] as never, onFound, write: async () => {} };
  await expect(fetchFile(get)).rejects.toThrow('no room for its directory');
});

test('a file that is replaced while the nodes fail is not said to be missing', async () => {
  const headers = { 'content-length': '100', 'grp-version': '7', etag: `"${'0'.repeat(64)}"` };
  const failing = { download: async () => Object.assign(Readable.from([Buffer.alloc(60)]), { headers }) };
  const other = { url: 'other', download: () => Promise.reject(dfsError('DFS_NOT_FOUND')) };
  const get = { name: 'a', clients: [failing, other] as never, onFound: () => {}, write: async () => {} };
  await expect(fetchFile(get)).rejects.toMatchObject({ code: 'DFS_CUT_SHORT', context: { received: 60 } });
  await expect(fetchFile({ ...get, version: 7 })).rejects.toMatchObject({ code: 'DFS_NOT_FOUND' });
});

test('progress tells share, rate and what is left, by the last seconds', () => {
  let now = 0;
  const shown: string[] = [];
  const progress = { show: (text: string) => void shown.push(text), note() {}, close() {} };
  const transfer = new TransferProgress({ name: 'big\u001b[31m', progress, total: 10_000_000, now: () => now });
  for (; now < 5_000; now += 500) transfer.add(500_000);
  expect(shown).toHaveLength(10);
  expect(shown.at(-1)).toBe('big  [##########..........]  50%  5.0 MB of 10.0 MB  1.0 MB/s  5.00 s left');
  expect(new TransferProgress({ name: 'pipe', progress, total: undefined, now: () => now }).text()).toBe('pipe  0 B');
});
