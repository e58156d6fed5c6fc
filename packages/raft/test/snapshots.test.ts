// Snapshots between servers on a table: chunks, responses, failures, and how often one is taken.
import { expect, test } from 'vitest';
import { bare, Script, type Flying } from './support/script.ts';

const three = ['n1', 'n2', 'n3'];

test('a snapshot in chunks: lost chunks are sent again, and it continues where it stopped', () => {
  const config = { snapshotEntries: 5, trailingEntries: 0, chunkBytes: 1 };
  const script = new Script({ voters: three, config });
  script.live(1_000);
  script.crash('n1');
  for (let count = 0; count < 20; count++) {
    script.propose('n3');
    script.live(5);
  }
  script.live(600); // a follower that is silent for long does not hold the log back
  for (let count = 0; count < 6; count++) {
    script.propose('n3');
    script.live(5);
  }
  expect(script.status('n3').firstIndex).toBeGreaterThan(5);
  script.start('n1');
  const chunks = new Set<object>();
  let lost: object | undefined;
  script.live(2_000, ({ message }) => {
    if (message.type !== 'snapshot-request') return false;
    chunks.add(message);
    return message.offset === 2 && (lost ??= message) === message;
  });
  const offsets = [...chunks].map((chunk) => (chunk as { offset: number }).offset);
  expect(offsets.filter((offset) => offset < 4)).toEqual([0, 1, 2, 2, 3]);
  script.install('n1');
  script.live(500);
  expect(script.status('n1').commitIndex).toBe(script.status('n3').commitIndex);
  expect(script.violations()).toEqual([]);
});

// Seeds 139, 378 and 725 of `replicas`.
test.each([
  ['that closed connections have lost do not delay', true, 5],
  ['on an open connection delay', false, 1],
])('copies of a chunk %s the next copy', (_, isClosed, copyCount) => {
  const script = new Script({ voters: three, config: { snapshotEntries: 5, trailingEntries: 0 } });
  script.live(1_000);
  script.crash('n1');
  for (let count = 0; count < 30; count++) {
    script.propose('n3');
    script.live(50);
  }
  script.start('n1');
  const chunks = new Set<object>();
  const loseChunks = ({ message }: Flying): boolean => message.type === 'snapshot-request' && !!chunks.add(message);
  for (let count = 0; count < 8; count++) {
    script.live(500, loseChunks);
    if (isClosed) script.input('n3', { type: 'disconnected', peer: 'n1' });
  }
  chunks.clear();
  script.live(4_000, loseChunks);
  expect(chunks.size).toBe(copyCount);
});

test.each([
  ['entries', { cacheBytesMax: 0 }],
  ['a snapshot', { snapshotEntries: 5, trailingEntries: 0 }],
])('a leader that cannot read %s for a follower tries again now and then', (_, config) => {
  const script = new Script({ voters: three, config });
  script.live(1_000);
  script.crash('n1');
  for (let count = 0; count < 20; count++) {
    script.propose('n3');
    script.live(50);
  }
  script.areReadsFailing = true;
  script.readCount = 0;
  script.start('n1');
  script.live(1_000);
  expect(script.readCount).toBeGreaterThan(2);
  expect(script.readCount).toBeLessThan(40);
  script.areReadsFailing = false;
  script.propose('n3');
  script.live(1_000);
  if (script.status('n1').commitIndex === 0) script.install('n1');
  script.live(500);
  expect(script.status('n1').commitIndex).toBe(script.status('n3').commitIndex);
});

test('a chunk gets a response when it is on disk, and the snapshot begins anew when it could not be kept', () => {
  const script = new Script({ voters: three, config: bare });
  const { term } = script.status('n1');
  const configuration = { voters: three, outgoing: [], learners: [], addresses: {} };
  const snapshot = { id: 's', index: 9, term: 1, configuration, sizeBytes: 4 };
  const send = (offset: number): void =>
    script.receive('n1', 'n3', {
      type: 'snapshot-request',
      term: term + 1,
      round: 0,
      snapshot,
      offset,
      bytes: new Uint8Array(2),
    });
  const offsets = (): unknown[] => {
    const reported = script.flying.map(({ message }) => message.type === 'snapshot-response' && message.nextOffset);
    script.lose();
    return reported.filter((offset) => offset !== false);
  };
  script.areChunksHeld = true;
  send(0);
  send(0); // again, while the first is being written
  expect(offsets()).toEqual([]);
  script.input('n1', { type: 'chunk-saved', id: 's', isSaved: true });
  expect(offsets()).toEqual([2]);
  send(2);
  script.input('n1', { type: 'chunk-saved', id: 's', isSaved: false });
  expect(offsets()).toEqual([]);
  send(2);
  expect(offsets()).toEqual([0]);
  expect(script.take('n1', 'install-snapshot')).toEqual([]);
  for (const offset of [0, 2]) {
    send(offset);
    script.input('n1', { type: 'chunk-saved', id: 's', isSaved: true });
  }
  expect(script.take('n1', 'install-snapshot')).toHaveLength(1);
});

test('a snapshot that failed is not tried again at once, and one of a large state not for a few entries', () => {
  const script = new Script({ voters: ['n1'], config: { snapshotEntries: 10, trailingEntries: 0 } });
  script.live(1_000);
  const write = (count: number): number => {
    script.takenAt.length = 0;
    for (let done = 0; done < count; done++) script.propose('n1');
    script.live(100);
    return script.takenAt.length;
  };
  script.snapshotBytes = 0;
  expect(write(30)).toBe(1);
  script.snapshotBytes = 4_000;
  script.live(5_000);
  expect(script.takenAt).toHaveLength(2);
  // 42 bytes each: a snapshot when half of the last one's size has come, not every ten entries.
  expect(write(40)).toBe(0);
  expect(write(40)).toBe(1);
  expect(write(1)).toBe(0);
  script.input('n1', { type: 'snapshot' });
  expect(script.takenAt).toHaveLength(1);
});

test('large entries before a snapshot are kept up to a number of bytes', () => {
  const kept = [0, 420, 1_000_000].map((trailingBytes) => {
    const config = { snapshotEntries: 50, trailingEntries: 20, trailingBytes };
    const script = new Script({ voters: ['n1'], config });
    script.live(500);
    for (let count = 0; count < 60; count++) {
      script.propose('n1');
      script.live(5);
    }
    const { snapshotIndex, firstIndex } = script.status('n1');
    return snapshotIndex + 1 - firstIndex;
  });
  expect(kept[0]).toBe(0);
  expect(kept[1]).toBeGreaterThan(0);
  expect(kept[1]).toBeLessThan(20);
  expect(kept[2]).toBe(20);
});

const configuration = { voters: three, outgoing: [], learners: [], addresses: {} };
const received = { id: 's', index: 9, term: 1, configuration, sizeBytes: 4 };

/** n1 receives some bytes of a snapshot from n3. */
function receiveBytes(script: Script, offset: number, length: number): void {
  const bytes = new Uint8Array(length);
  script.receive('n1', 'n3', { type: 'snapshot-request', term: 1, round: 0, snapshot: received, offset, bytes });
}

test.each([
  ['with a gap', 3, 1],
  ['beyond its end', 2, 3],
])('bytes of a snapshot %s are not accepted', (_, offset, length) => {
  const script = new Script({ voters: three, config: bare });
  receiveBytes(script, 0, 2);
  receiveBytes(script, offset, length);
  expect(script.take('n1', 'install-snapshot')).toEqual([]);
  receiveBytes(script, 2, 2);
  expect(script.take('n1', 'install-snapshot')).toHaveLength(1);
});

test('a snapshot is not installed if its entries have been committed while it arrived', () => {
  const script = new Script({ voters: three, config: bare });
  script.areChunksHeld = true;
  receiveBytes(script, 0, 4);
  const entries = Array.from(
    { length: 9 },
    (_, at) => ({ index: at + 1, term: 1, payload: { type: 'no-op' } }) as const,
  );
  const previous = { index: 0, term: 0 };
  script.receive('n1', 'n3', { type: 'append-request', term: 1, previous, entries, commit: 9, round: 1, rank: 0 });
  script.input('n1', { type: 'chunk-saved', id: 's', isSaved: true });
  expect(script.take('n1', 'install-snapshot')).toEqual([]);
});

test('while a server installs a snapshot, it does not stand for election, and a corrupt one changes nothing', () => {
  const script = new Script({ voters: three, config: bare });
  receiveBytes(script, 0, 4);
  script.elect('n1');
  expect(script.status('n1').role).toBe('follower');
  script.input('n1', { type: 'snapshot-installed', id: 's', isWhole: false });
  expect(script.status('n1')).toMatchObject({ lastIndex: 0, commitIndex: 0 });
});

test('a server takes a snapshot only of entries that are on its own disk', () => {
  const script = new Script({ voters: three, config: bare });
  script.elect('n3');
  script.deliver();
  script.stick('n3');
  script.propose('n3');
  script.deliver();
  expect(script.status('n3')).toMatchObject({ commitIndex: 2, appliedIndex: 2 }); // the others have saved it
  script.input('n3', { type: 'snapshot' });
  expect(script.takenAt).toEqual([]);
  script.unstick('n3');
  expect(script.takenAt).toEqual([2]);
});
