// Cuts a period of time out of a node's recording, so that the console can collect that period from all nodes for a
// replay. A node that runs with `--record` writes the recording (see data/record.ts in @grp/host). It has one JSON
// object per line: a header with the start time `wallMs`, followed by events whose `at` is relative to that time.
import { createReadStream, type ReadStream } from 'node:fs';
import { open, type FileHandle } from 'node:fs/promises';
import { createInterface } from 'node:readline';

/** A stretch of time, in Unix ms. */
interface Stretch {
  readonly from: number;
  readonly to: number;
}

/**
 * The size limit for the returned events. A node's response may have at most 2 MiB, and the text grows when it is
 * embedded in JSON, because each quote has to be escaped.
 */
const charsMax = 1_200_000;
const pieceBytes = 65_536;
const timePrefix = /^\{"at":(\d+(?:\.\d+)?),/;

/**
 * Returns the events between two times as a complete recording, whose clock starts at `from`, or at the start of the
 * original if that is later. Requests of clients are left out. Events beyond `charsMax` are only counted, in the last
 * line's `omitted`.
 * @throws Error if the file cannot be read
 */
export async function readRecorded(file: string, { from, to }: Stretch): Promise<string> {
  const handle = await open(file);
  let lines: ReadStream | undefined;
  try {
    const { buffer, bytesRead } = await handle.read(Buffer.alloc(pieceBytes), 0, pieceBytes, 0);
    const [first = ''] = buffer.toString('utf8', 0, bytesRead).split('\n', 1);
    const head = JSON.parse(first) as { readonly wallMs: number };
    const startsAt = Math.max(0, from - head.wallMs);
    const endsAt = to - head.wallMs;
    const start = await findOffset(handle, startsAt);
    const kept = [JSON.stringify({ ...head, wallMs: head.wallMs + startsAt })];
    let size = 0;
    let omitted = 0;
    lines = createReadStream(file, { start, encoding: 'utf8' });
    for await (const line of createInterface({ input: lines })) {
      const [mark = '', at = ''] = timePrefix.exec(line) ?? [];
      // The first line may be partial because `start` is an arbitrary offset, and the last because it is being written.
      if (mark === '' || Number(at) < startsAt || !line.endsWith('}') || line.includes('"type":"operation"')) continue;
      if (Number(at) > endsAt) break;
      size += line.length;
      if (size > charsMax) omitted++;
      else kept.push(`{"at":${(Number(at) - startsAt).toFixed(3)},${line.slice(mark.length)}`);
    }
    kept.push(JSON.stringify({ type: 'end', at: Math.max(0, endsAt - startsAt), omitted }), '');
    return kept.join('\n');
  } finally {
    lines?.destroy(); // otherwise it stays open if its end was not reached
    await handle.close();
  }
}

/**
 * Returns a file offset shortly before the first event at or after the time `at`. It uses binary search, because a
 * recording can be large (up to 64 MiB by default).
 */
async function findOffset(handle: FileHandle, at: number): Promise<number> {
  const piece = Buffer.alloc(pieceBytes);
  let low = 0;
  let high = (await handle.stat()).size;
  while (high - low > 4 * pieceBytes) {
    const middle = Math.floor((low + high) / 2);
    const { bytesRead } = await handle.read(piece, 0, pieceBytes, middle);
    const lines = piece.toString('utf8', 0, bytesRead).split('\n').slice(1);
    const found = lines.map((line) => timePrefix.exec(line)?.[1]).find((one) => one !== undefined);
    if (found !== undefined && Number(found) < at) low = middle;
    else high = middle;
  }
  return low;
}
