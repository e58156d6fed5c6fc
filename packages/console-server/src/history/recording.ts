import { createReadStream, type ReadStream } from 'node:fs';
import { open, type FileHandle } from 'node:fs/promises';
import { createInterface } from 'node:readline';

/** A stretch of time, in Unix ms. */
interface Stretch {
  readonly from: number;
  readonly to: number;
}

/** A response of a node has at most 2 MiB, and each quote in it needs two bytes. */
const charsMax = 1_200_000;
const pieceBytes = 65_536;
const time = /^\{"at":(\d+(?:\.\d+)?),/;

/**
 * The part of a recording between two times, as a recording of its own. Its clock starts at the first time. It contains
 * no requests of clients.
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
      const [mark = '', at = ''] = time.exec(line) ?? [];
      // The part may start or end in the middle of a line. Such lines are skipped.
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

/** Finds an offset before the first event of a time by binary search, because a recording can have 64 MiB. */
async function findOffset(handle: FileHandle, at: number): Promise<number> {
  const piece = Buffer.alloc(pieceBytes);
  let low = 0;
  let high = (await handle.stat()).size;
  while (high - low > 4 * pieceBytes) {
    const middle = Math.floor((low + high) / 2);
    const { bytesRead } = await handle.read(piece, 0, pieceBytes, middle);
    const lines = piece.toString('utf8', 0, bytesRead).split('\n').slice(1);
    const found = lines.map((line) => time.exec(line)?.[1]).find((one) => one !== undefined);
    if (found !== undefined && Number(found) < at) low = middle;
    else high = middle;
  }
  return low;
}
