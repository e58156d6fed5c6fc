// Compares what today's nodes serve with what a release reported about the same data.
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { vi } from 'vitest';
import { readState } from '../../src/client/cluster-state.ts';
import { runGrp } from '../support/process.ts';
import { grp } from '../support/run.ts';
import { unpackJson } from './archive.ts';
import type { Fields } from './fields.ts';
import { ask, differences, type Account, type Asked, type Document, type Recorded } from './requests.ts';

/** What a release reported about its data. `npm run soak -- released-data` writes it. */
export interface Report {
  readonly roles: readonly string[];
  readonly accounts: readonly Account[];
  readonly recorded: readonly Recorded[];
  readonly fields: Fields;
}

export function readReport(release: string): Report {
  return unpackJson(join(import.meta.dirname, `${release}.json.br`)) as Report;
}

/** Starts today's nodes on the data directories below `folder`. */
export async function startCluster(folder: string, count: number, roles: readonly string[]): Promise<void> {
  const size = ['-n', String(count), '--base-port', '0', '--role', roles.join(',')];
  const up = await runGrp('cluster', 'up', ...size, '--detach', '--dir', folder);
  if (up.code !== 0) throw new Error(`cluster up: ${JSON.stringify(up)}`);
}

/** Today's command line in this process, for the cluster in a folder. */
export async function openCluster(folder: string): Promise<Asked> {
  return {
    http: (await readState(folder))?.nodes[0]?.http ?? '',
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

/** Repeats the recorded requests, and returns one line for each value that differs. */
export async function findDifferences(
  cluster: Asked,
  release: string,
  { accounts, recorded }: Pick<Report, 'accounts' | 'recorded'>,
): Promise<readonly string[]> {
  const found: string[] = [];
  const loggedIn = new Set<string | undefined>();
  for (const read of recorded) {
    // A login takes longer than most requests, so each account has only one.
    const account = 'account' in read ? read.account : undefined;
    const isKnown = 'argv' in read && account !== undefined && loggedIn.has(account);
    const asIs = isKnown ? { ...read, argv: [...read.argv, '--as', account], account: undefined } : read;
    loggedIn.add(account);
    const response = await ask(cluster, asIs, accounts).catch((cause: unknown) => ({ failed: String(cause) }));
    const what = JSON.stringify({ ...read, answer: undefined, key: undefined });
    for (const difference of differences(expectedResponse(read, recorded, release), response)) {
      found.push(`${what}: ${difference}`);
    }
  }
  return found;
}
