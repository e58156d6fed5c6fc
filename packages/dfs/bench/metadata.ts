// What the metadata of very many files costs a node: `npm run bench -- metadata [--files 100000] [--objects] [--turns 5] [--json]`. Steps are measured in
// CPU time of this thread, so that other work of the machine does not count: for so long, the node does nothing else.
import { randomBytes } from 'node:crypto';
import { parseArgs } from 'node:util';
import { figureOf, inTurns, tableText, turnOptions, type Figure } from '@grp/testkit/bench/turns';
import { DfsMeta } from '../src/index.ts';
import { encodeCommands } from '../src/meta/commands.ts';
import { browse } from '../src/meta/reads.ts';

const { values } = parseArgs({
  options: {
    ...turnOptions,
    files: { type: 'string', default: '100000' },
    /** As S3 clients store them. */
    objects: { type: 'boolean', default: false },
  },
});
const fileCount = Number(values.files);
const hex = (bytes: number): string => randomBytes(bytes).toString('hex');
/** What raft reads and restores without a pause. */
const pieceBytes = 262_144;

function threadMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1_000;
}

const meta = new DfsMeta();
const nodes = ['n1', 'n2', 'n3'];
for (const [index, node] of nodes.entries()) {
  meta.apply(encodeCommands([{ kind: 'join', node, life: node, address: '127.0.0.1:1', zone: '' }]), index + 1);
}
const acks = nodes.map((node, index) => ({ node, incarnation: index + 1, epoch: nodes.length }));
const common = { kind: 'put', epoch: nodes.length, bytes: 100, acks, replicas: 3, keep: undefined, at: 0 } as const;
/** What the process needs, in and outside of the heap of JavaScript. */
function memory(): readonly [heap: number, others: number] {
  globalThis.gc?.();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return [heapUsed, arrayBuffers];
}

const before = memory();
for (let file = 0; file < fileCount; file++) {
  const own = { name: `small/${file}`, requestId: hex(16), blob: hex(16), sha256: hex(32) };
  const object = {
    keep: 1,
    attributes: JSON.stringify({ e: hex(16), t: 'image/jpeg', m: { mtime: '1700000000.123' } }),
  };
  meta.apply(encodeCommands([{ ...common, ...own, ...(values.objects && object) }]), nodes.length + file + 1);
}
const [heapBytes, otherBytes] = memory().map((bytes, index) => Math.round((bytes - (before[index] ?? 0)) / fileCount));

/** Lists 20 pages of 1,000 files each, as S3 clients do. Returns the time for one. */
function listPages(from: string): number {
  const began = threadMs();
  let after: string | undefined = from;
  for (let page = 0; page < 20; page++) {
    const reply = browse(meta.state, { prefix: 'small/', after, limit: 1_000 });
    after = reply.kind === 'browsed' ? reply.versions.at(-1)?.name : undefined;
  }
  return (threadMs() - began) / 20;
}

/** Writes a snapshot and restores it. In the restored state, a server is then lost. */
async function turn() {
  let writeMs = 0;
  const pieces: Uint8Array[] = [];
  let startedAt = threadMs();
  for (const piece of meta.snapshotPieces()) {
    writeMs = Math.max(writeMs, threadMs() - startedAt);
    pieces.push(piece);
    startedAt = threadMs();
  }
  const snapshot = Buffer.concat(pieces);
  const copy = new DfsMeta();
  let readMs = 0;
  for (let at = 0; at < snapshot.length; at += pieceBytes) {
    startedAt = threadMs();
    const position = { isFirst: at === 0, isLast: at + pieceBytes >= snapshot.length };
    copy.restorePiece(snapshot.subarray(at, at + pieceBytes), position);
    readMs = Math.max(readMs, threadMs() - startedAt);
  }
  // Shorter than the steps of the thread's clock.
  startedAt = performance.now();
  copy.apply(encodeCommands([{ kind: 'down', node: 'n1', incarnation: 1 }]), nodes.length + fileCount + 1);
  const serverDownMs = performance.now() - startedAt;
  return { writeMs, readMs, serverDownMs, pageMs: listPages('small/7') };
}

const turns = await inTurns(Number(values.turns), { grp: turn });
const files = `${fileCount.toLocaleString('en-US')} files`;
const row = (what: string, field: keyof Awaited<ReturnType<typeof turn>>): Figure =>
  figureOf({ what, unit: 'ms', isLessBetter: true }, turns, (result) => result[field]);
const table = [
  row(`Files: longest pause while a node writes a snapshot of ${files}`, 'writeMs'),
  row(`Files: longest pause while a node reads a snapshot of ${files}`, 'readMs'),
];
if (!values.table) {
  table.push(
    row(`Files: pause when a server with ${files} is lost`, 'serverDownMs'),
    row(`Files: CPU for a page of 1,000 of ${files}`, 'pageMs'),
  );
}
if (values.json) console.log(JSON.stringify({ schema: 'grp.bench.metadata/2', heapBytes, otherBytes, table }));
else console.log(`${tableText(table)}\n\nBytes for a file: ${heapBytes} in the heap, ${otherBytes} outside.`);
