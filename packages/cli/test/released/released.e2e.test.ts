import { globSync, mkdtempSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { Readable } from 'node:stream';
import { isLong } from '@grp/testkit/long';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { killClusterNow } from '../../src/commands/cluster/control.ts';
import { readState } from '../../src/client/cluster-state.ts';
import { runGrp } from '../support/process.ts';
import { grp } from '../support/run.ts';
import { unpackFolder, unpackJson } from './archive.ts';
import { changedFields, readFields, type Fields } from './fields.ts';
import { ask, differences, type Account, type Asked, type Document, type Recorded } from './requests.ts';

const releases = globSync('*.tar.br', { cwd: import.meta.dirname })
  .map((file) => basename(file, '.tar.br'))
  .filter((name) => isLong || name !== '508310f-objects');

/** Today's command line in this process, for the cluster in a folder. */
function openCluster(folder: string, http: string): Asked {
  return {
    http,
    scratch: `${folder}.scratch`,
    async grp(argv, input) {
      const stdin = vi.spyOn(process, 'stdin', 'get');
      if (input !== undefined) stdin.mockReturnValue(Readable.from([Buffer.from(input)]) as never);
      try {
        const { code, stdout, stderr } = await grp(...argv, '--json', '--dir', folder);
        if (code !== 0) throw new Error(`grp ${argv.join(' ')} ended with ${code}: ${stdout}${stderr}`);
        return JSON.parse(stdout.trimEnd().split('\n').at(-1) ?? '') as Document;
      } finally {
        stdin.mockRestore();
      }
    },
  };
}

/** These releases counted a person's own messages as unread. */
const countingOwn = /^(?:ea23c49|b3ef1ef|508310f|ceb86d0|cd3d4ef|a8d621e|475ed8a)$/;

/** The recorded response, with the unread counts that follow from the recorded histories. */
function expectedResponse(request: Recorded, all: readonly Recorded[], release: string): Document {
  const { rooms } = request.answer as { rooms?: { name: string; unread: number }[] };
  if (rooms === undefined || !('argv' in request) || !countingOwn.test(release)) return request.answer;

  const corrected = rooms.map((room) => {
    if (room.unread === 0) return room;
    const history = all.find((one) => 'argv' in one && one.argv.join(' ') === `chat history ${room.name}`);
    const messages = history?.answer['messages'] as { from: string }[];
    return { ...room, unread: messages.slice(-room.unread).filter(({ from }) => from !== request.account).length };
  });
  return { ...request.answer, rooms: corrected };
}

describe.each(releases)('the data folders of three nodes of release %s', (release) => {
  const work = mkdtempSync(join(tmpdir(), 'grp-released-'));
  const folder = join(work, 'cluster');
  const { roles, accounts, recorded, fields } = unpackJson(join(import.meta.dirname, `${release}.json.br`)) as {
    roles: readonly string[];
    accounts: readonly Account[];
    recorded: readonly Recorded[];
    fields: Fields;
  };

  // The requests mark messages as read, so each run needs the folders anew.
  beforeEach(async () => {
    await unpackFolder(join(import.meta.dirname, `${release}.tar.br`), folder);
    const size = ['-n', '3', '--base-port', '0', '--role', roles.join(',')];
    const up = await runGrp('cluster', 'up', ...size, '--detach', '--dir', folder);
    if (up.code !== 0) throw new Error(`cluster up: ${JSON.stringify(up)}`);
  }, 300_000);
  afterEach(async () => {
    killClusterNow(folder);
    await rm(work, { recursive: true, force: true, maxRetries: 3 });
  });

  test('open with every message, value, version and byte, and with all fields of their documents', async () => {
    const http = (await readState(folder))?.nodes[0]?.http ?? '';
    const asked = openCluster(folder, http);
    const found: string[] = [];
    const loggedIn = new Set<string | undefined>();
    for (const read of recorded) {
      // A login takes longer than most requests, so each account has only one.
      const account = 'account' in read ? read.account : undefined;
      const isKnown = 'argv' in read && account !== undefined && loggedIn.has(account);
      const asIs = isKnown ? { ...read, argv: [...read.argv, '--as', account], account: undefined } : read;
      loggedIn.add(account);
      const response = await ask(asked, asIs, accounts).catch((cause: unknown) => ({ failed: String(cause) }));
      const what = JSON.stringify({ ...read, answer: undefined, key: undefined });
      for (const difference of differences(expectedResponse(read, recorded, release), response)) {
        found.push(`${what}: ${difference}`);
      }
    }
    expect(found).toEqual([]);
    expect(recorded.length).toBeGreaterThan(30);

    const message = 'Scripts and programs read these fields. Keep each with its type, and add a new name beside it';
    // A node has `earlierPositions` only after it has served for five seconds.
    await expect
      .poll(async () => changedFields(fields, await readFields(http)), { message, interval: 1_000 })
      .toEqual([]);
    expect(Object.keys(fields).length).toBeGreaterThan(10);
  }, 300_000);
});
