import { describe, expect, test, vi, afterEach } from 'vitest';
import { bandwidthText, membersText, type BandwidthDocument, type MembersDocument } from '@grp/node/api';
import picocolors from 'picocolors';
import {
  hanging,
  coloursFor,
  table,
  tableWidth,
  textWidth,
  terminalOf,
  localTime,
  cutToHeight,
  watchLive,
  eventText,
} from '../src/frame/output.ts';
import { clusterText } from '../src/commands/cluster/index.ts';

const plain = { colours: picocolors.createColors(false), width: undefined };
const unsafe = /\p{Cc}(?<!\n)|\u202E/u;
const hostile = 'n3\u001B[2J\u202E\nrm -rf';

afterEach(() => vi.unstubAllEnvs());

describe('tables', () => {
  const columns = [
    { title: 'A', text: (row: readonly string[]) => row[0] ?? '' },
    { title: 'B', text: (row: readonly string[]) => row[1] ?? '', align: 'right' as const },
  ];

  test('have no borders and no trailing blanks', () => {
    expect(
      table(
        [
          ['x', '1'],
          ['longer', '22'],
        ],
        columns,
        plain,
      ),
    ).toBe('A        B\nx        1\nlonger  22');
  });

  test('cut nothing at 80 columns: they wrap columns, and say which ones they leave out', () => {
    const hosts = ['ip-172-31-20-101', 'ip-172-31-20-102', 'ip-172-31-20-103'];
    const name = 'reports/2026/december/summary part1.txt';
    const titles = ['NAME', 'BYTES', 'REPLICAS', 'PUT AT'];
    const drawn = table(
      [[name, '2 B', hosts.join(' '), '2026-12-20T18:04:05.123Z']],
      titles.map((title, index) => ({ title, text: (row: readonly string[]) => row[index] ?? '' })),
      { ...plain, width: 80 },
    );
    expect(drawn.split('\n').map((line) => line.split(/ {2,}/))).toEqual([
      ['NAME', 'BYTES', 'REPLICAS'],
      [name, '2 B', hosts[0]],
      ['', hosts[1]],
      ['', hosts[2]],
      ['Too narrow for: PUT AT. Add "| cat" to see all.'],
    ]);
  });

  test('leave out the replicas of a file, and not its size, if long host names do not fit', () => {
    const row = ['reports/2026/december/summary.txt', '2 B', 'ip-172-31-112-201.eu-central-1.compute.internal'];
    const three = ['NAME', 'BYTES', 'REPLICAS'].map((title, index) => ({ title, text: () => row[index] ?? '' }));
    expect(table([row], three, { ...plain, width: 80 })).toMatch(/summary.txt +2 B\nToo narrow for: REPLICAS\./);
  });

  test('let a name that is longer than the terminal stay whole', () => {
    expect(table([['x'.repeat(1_024), '1']], columns, { ...plain, width: 40 })).toContain('x'.repeat(1_024));
  });

  test('count the columns that letters take, not their code units', () => {
    const rows = ['ab', '日本', '👩\u200D👧', 'नमस्ते', 'e\u0301'].map((name) => [name, '1']);
    const lines = table(rows, columns, plain).split('\n');
    expect(lines.map((line) => textWidth(line))).toEqual(lines.map(() => textWidth(lines[0] ?? '')));
  });

  test('do not fill all lines with blanks because of one long name', () => {
    const rows = [...Array.from({ length: 5 }, () => ['short', '1']), ['x'.repeat(500), '1']];
    const lines = table(rows, columns, plain).split('\n');
    expect(lines.slice(0, -1).every((line) => line.length <= 10)).toBe(true);
    expect(lines.at(-1)).toBe(`${'x'.repeat(500)}  1`);
    const hashes = table(
      [
        ['a'.repeat(64), '1'],
        ['b'.repeat(64), '1'],
      ],
      columns,
      plain,
    ).split('\n');
    expect(hashes.map((line) => line.length)).toEqual([67, 67, 67]);
  });

  test('are not cut in a pipe', () => {
    expect(tableWidth({})).toBeUndefined();
    expect(tableWidth({ isTTY: true, columns: 100 })).toBe(100);
    expect(table([['x'.repeat(300), '1']], columns, plain)).toContain('x'.repeat(300));
  });
});

describe('what peers say is made safe', () => {
  const member = {
    id: `${hostile}#1`,
    name: hostile,
    address: '127.0.0.1:1',
    status: 'alive',
    incarnation: 1,
    tags: { [hostile]: hostile },
  } as const;

  test('in lists', () => {
    const text = membersText(
      { schema: '', self: 'n1#1', members: [member] } as unknown as MembersDocument,
      terminalOf(plain),
    );
    expect(text).toContain('n3 rm -rf');
    expect(text.split('\n')).toHaveLength(3);
    expect(text).not.toMatch(unsafe);
  });

  test('in events', () => {
    const event = {
      schema: '',
      at: '2026-01-01T00:00:00.000Z',
      noun: 'swim',
      type: 'user-event',
      name: hostile,
      payload: hostile,
      member,
    };
    const text = eventText(event, plain.colours);
    expect(text).toMatch(/^00:00:00\.000Z swim\.user-event /);
    expect(text).not.toMatch(unsafe);
    expect(eventText({ noun: 5, type: null }, plain.colours)).toContain('5.null');
  });
});

test('a list counts its members and marks the node that was asked', () => {
  const member = (name: string, status: 'alive' | 'down') => ({
    id: `${name}#1`,
    name,
    address: '',
    status,
    incarnation: 1,
    tags: {},
  });
  const list = { self: 'n1#1', members: [member('n1', 'alive'), member('n2', 'down')] } as unknown as MembersDocument;
  const text = membersText(list, terminalOf(plain));
  expect(membersText(list, terminalOf(plain), { showsIds: true })).toContain(list.self);
  expect(text).toContain('n1 *');
  expect(text).toContain('1 alive, 1 down');
});

test('an exited node shows its code', () => {
  const node = { id: 'n1', pid: 5, state: 'exited', exitCode: 6, roles: ['swim'], http: '', ports: {} } as const;
  expect(clusterText({ nodes: [node, { ...node, exitCode: null }] }, plain)).toMatch(
    /exited \(6\)[\s\S]*exited \(no code\)/,
  );
});

test('bandwidth is a rate, then a table by type and by peer', () => {
  const traffic = { bytesIn: 2_000, bytesOut: 1_000, packetsIn: 2, packetsOut: 1 };
  const report = {
    schema: '',
    since: new Date(0).toISOString(),
    total: traffic,
    messages: [{ type: 'ping', ...traffic }],
    peers: [{ address: '127.0.0.1:1', ...traffic }],
    dropped: { 'bad-crc': 3, other: 0 },
  };
  const text = bandwidthText(report as unknown as BandwidthDocument, 10_000, terminalOf(plain));
  expect(text).toContain('100 B/s out, 200 B/s in, over 10.00 s');
  expect(text).toMatch(/ping +1\.0 kB +1 +2\.0 kB +2/);
  expect(text).toContain('127.0.0.1:1');
  expect(text).toContain('dropped: bad-crc 3');
});

describe('colours', () => {
  const on = (stream: object, off = false): boolean => coloursFor(stream, off).isColorSupported;
  test('only on a terminal, and not against anybody', () => {
    for (const name of ['NO_COLOR', 'FORCE_COLOR', 'TERM']) vi.stubEnv(name, '');
    expect(on({ isTTY: true })).toBe(true);
    expect(on({})).toBe(false);
    expect(on({ isTTY: true }, true)).toBe(false);
    vi.stubEnv('TERM', 'dumb');
    expect(on({ isTTY: true })).toBe(false);
    vi.stubEnv('FORCE_COLOR', '1');
    expect(on({})).toBe(true);
    vi.stubEnv('NO_COLOR', '1');
    expect(on({ isTTY: true })).toBe(false);
  });
});

test('a time is that of the reader, and says how far it is from UTC', () => {
  const at = '2026-12-20T20:00:05.123Z';
  const shown = ['Asia/Tokyo', 'America/St_Johns', 'UTC'].map((zone) => {
    vi.stubEnv('TZ', zone);
    return localTime(at);
  });
  expect(shown).toEqual(['2026-12-21 05:00:05+09:00', '2026-12-20 16:30:05-03:30', '2026-12-20 20:00:05+00:00']);
});

test('a picture higher than the terminal is cut, not scrolled', () => {
  expect(cutToHeight('1\n2\n3\n4\n5', 4)).toBe('1\n2\n… 3 more lines');
  expect(cutToHeight('1\n2', 24)).toBe('1\n2');
});

describe('a watch without a terminal', () => {
  async function watch(responses: readonly (string | Error)[]): Promise<readonly string[]> {
    const ended = new AbortController();
    const written: string[] = [];
    const queue = [...responses];
    await watchLive({
      signal: ended.signal,
      intervalMs: 0,
      terminal: false,
      fetch: async () => {
        const next = queue.shift();
        if (queue.length === 0) ended.abort();
        if (next instanceof Error) throw next;
        return next ?? '';
      },
      draw: (value) => value,
      drawError: String,
      write: (value) => written.push(value),
      key: (value) => value,
    });
    return written;
  }

  test('writes each change once, and outlives a node that is away', async () => {
    expect(await watch(['a', 'a', new Error('away'), 'a', 'b', 'b', 'a'])).toEqual(['a', 'b', 'a']);
  });

  test('fails when it never could begin', async () => {
    await expect(watch([new Error('wrong address'), 'a'])).rejects.toThrow('wrong address');
  });
});

test('a text is wrapped beside its label, but not in a pipe', () => {
  expect(hanging('ports ', 'swim 7946, kv 7954', 20)).toBe('ports swim 7946, kv\n      7954');
  expect(hanging('ports ', 'swim 7946, kv 7954', undefined)).toBe('ports swim 7946, kv 7954');
});
