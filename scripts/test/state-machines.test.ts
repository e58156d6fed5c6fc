// One property of every replicated state machine: a machine that is restored from a snapshot continues as the original.
// The tracker has a journal instead: see packages/tracker/test/restored.test.ts.
import { createHash } from 'node:crypto';
import { Readable } from 'node:stream';
import { deserialize, serialize } from 'node:v8';
import { scaled } from '@grp/testkit/long';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ChatMachine } from '../../packages/chat/src/chat-machine.ts';
import { stateConfig } from '../../packages/chat/src/config.ts';
import { ChatState } from '../../packages/chat/src/state.ts';
import { change, names } from '../../packages/chat/test/random-changes.ts';
import * as chat from '../../packages/chat/test/support.ts';
import { jsonCodec, type Codec } from '../../packages/core/src/index.ts';
import { attributesMax, authorMax } from '../../packages/dfs/src/codec.ts';
import { encodeCommands } from '../../packages/dfs/src/meta/commands.ts';
import { inlineBytesMax } from '../../packages/dfs/src/meta/inline-content.ts';
import { DfsMeta } from '../../packages/dfs/src/meta/meta.ts';
import { nameBytesMax } from '../../packages/dfs/src/names.ts';
import { commandOf, step as fileStep } from '../../packages/dfs/test/random-commands.ts';
import { joinOf } from '../../packages/dfs/test/support.ts';
import { limitedMeta } from '../../packages/dfs-server/src/state.ts';
import { LimitedState } from '../../packages/host/src/raft/limited-state.ts';
import { groupsOf } from '../../packages/host/src/raft/recovery.ts';
import { encodeBatch, encodeCommand } from '../../packages/kv/src/codec.ts';
import { kvConfig } from '../../packages/kv/src/config.ts';
import { KvMachine } from '../../packages/kv/src/kv-machine.ts';
import { command as kvCommand } from '../../packages/kv/test/random-commands.ts';
import * as kv from '../../packages/kv/test/support.ts';
import { builtIn } from '../../packages/node/src/roles.ts';
import type { Entry } from '../../packages/raft/src/protocol/types.ts';
import type { DiskState } from '../../packages/raft/src/state/disk-state.ts';
import { encodeMapCommand, MapStateMachine } from '../../packages/raft/src/state/map-state-machine.ts';
import { SessionedStateMachine, type StateMachine } from '../../packages/raft/src/state/state-machine.ts';
import { valueMachine } from '../../packages/raft/src/state/value-machine.ts';

interface Replica<Step> {
  readonly machine: StateMachine;
  readonly onDisk?: DiskState | undefined;
  /** The first commands of the log. They raise the limits of sizes to their maxima, and lower those of counts. */
  readonly opening: readonly Uint8Array[];
  encode(step: Step, index: number): Uint8Array;
  /** What must be equal in two replicas. */
  facts(): unknown;
}

interface Subject<Step> {
  readonly step: fc.Arbitrary<Step>;
  open(): Replica<Step>;
}

interface Run<Step> {
  readonly before: readonly Step[];
  readonly after: readonly Step[];
  /** The snapshot arrives in pieces of this size. */
  readonly pieceBytes: number;
  readonly hasSession: boolean;
}

function rarely<Step>(usual: fc.Arbitrary<Step>, ...largest: readonly Step[]): fc.Arbitrary<Step> {
  return fc.oneof(
    { arbitrary: usual, weight: 15 },
    { arbitrary: fc.nat(largest.length - 1).map((at) => largest[at] as Step), weight: 1 },
  );
}

/** Short enough for the report of a failure. */
function hashOf(pieces: Iterable<Uint8Array>): string {
  const hash = createHash('sha1');
  for (const piece of pieces) hash.update(piece);
  return hash.digest('hex');
}

const largestValue = 'x'.repeat(900_000);
const readAll = kv.txn([], [kv.op(kv.put('z', '')), kv.op(kv.range('a', { rangeEnd: Uint8Array.of(0) }))]);
const kvRequest = rarely(
  kvCommand,
  kv.put('a', largestValue),
  kv.put('k'.repeat(65_536), ''),
  kv.grant(2n, 9e9),
  readAll,
);

const store: Subject<{ id: number; requests: Parameters<typeof encodeCommand>[0][] }> = {
  step: fc.record({ id: fc.nat(60), requests: fc.array(kvRequest, { minLength: 1, maxLength: 3 }) }),
  open() {
    const own = new KvMachine();
    const machine = new LimitedState({ machine: own, table: kvConfig });
    const sizes = { keyBytesMax: 65_536, valueBytesMax: 900_000, answerBytesMax: 33_000_000, leaseTtlMax: 9e9 };
    return {
      machine,
      opening: [machine.entryFor({ ...sizes, requestsMax: 16, historyChangesMax: 10 })],
      encode: ({ id, requests }) =>
        encodeBatch(
          requests.map((request) => encodeCommand(request)),
          chat.requestId(id),
        ),
      facts: () => [machine.limits, own.state.store.liveBytes, hashOf(own.snapshot())],
    };
  },
};

const rooms: Subject<chat.ChangeInit> = {
  step: rarely<chat.ChangeInit>(change, {
    case: 'send',
    value: { tokenHash: chat.tokenOf('ann'), room: 'general', text: '👋'.repeat(16_384) },
  }),
  open() {
    const own = new ChatMachine();
    const machine = new LimitedState({ machine: own, table: stateConfig });
    const script = new chat.Script(new ChatState());
    for (const name of names) script.arrive(name);
    return {
      machine,
      opening: [
        ...script.log,
        machine.entryFor({ textBytesMax: 65_536, requestsMax: 16, invitationsPerAccountMax: 1 }),
      ],
      encode: (step, index) => chat.encode(chat.requestId(index), 1_000 + index, step),
      facts: () => [machine.limits, chat.factsOf(own.view as ChatState)],
    };
  },
};

const largestFile = {
  name: 'n'.repeat(nameBytesMax),
  author: 'a'.repeat(authorMax),
  attributes: JSON.stringify({ a: '日'.repeat(attributesMax - 8) }),
  bytes: inlineBytesMax,
  content: new Uint8Array(inlineBytesMax),
};

const files: Subject<readonly [Parameters<typeof commandOf>[1], boolean]> = {
  step: fc.tuple(fileStep, fc.boolean()),
  open() {
    const meta = new DfsMeta();
    const machine = new LimitedState(limitedMeta(meta));
    const joins = ['n1', 'n2', 'n3', 'n4'].map((node) => encodeCommands([joinOf(node)]));
    return {
      machine,
      opening: [...joins, machine.entryFor({ keepVersions: 2, filesMax: 3, requestsMax: 16, tombstonesMax: 16 })],
      encode([step, isLargest], index) {
        const command = commandOf({ meta, index }, step);
        return encodeCommands([command.kind === 'put' && isLargest ? { ...command, ...largestFile } : command]);
      },
      facts: () => [machine.limits, meta.state.versionCount, hashOf(meta.snapshotPieces())],
    };
  },
};

const keys = ['a', '', '\ufeff$map', '__proto__'];

const map: Subject<Parameters<typeof encodeMapCommand>[0]> = {
  step: fc.record({
    type: fc.constantFrom('put', 'delete', 'get', 'compare-and-set'),
    key: fc.constantFrom(...keys),
    expected: fc.constantFrom(undefined, ...keys),
    value: rarely(fc.constantFrom(...keys), largestValue),
  }),
  open() {
    const machine = new MapStateMachine();
    const facts = () => [machine.usedBytes, machine.size, keys.map((key) => machine.get(key))];
    return { machine, opening: [], encode: encodeMapCommand, facts };
  },
};

interface Edit {
  readonly key: string;
  readonly text: string;
}

interface Page {
  readonly texts: Set<string>;
  readonly counts: Uint8Array;
  readonly index: bigint;
  readonly previous: Page | null;
}

const edits = fc.record({ key: fc.constantFrom(...keys), text: rarely(fc.string(), largestValue, '$n1', '\ud800') });
const ports = { report: (error: Error) => expect.fail(error.message) };

/** A program that keeps the bytes of its commands, and changes them later. */
function program(codec: Codec, isInParts: boolean): Subject<Edit> {
  return {
    step: edits,
    open() {
      let pages = new Map<string, Page>();
      const own = {
        apply({ key, text, counts = Uint8Array.of(0) }: Edit & Partial<Page>, index: number) {
          const previous = pages.get(key) ?? null;
          counts[0] = (counts[0] ?? 0) + (previous?.counts[0] ?? 1);
          pages.set(key, { texts: new Set([text]), counts, index: BigInt(index), previous });
          return counts[0];
        },
        snapshot: () => (isInParts ? [...pages].values() : pages),
        restore: (saved: unknown) => void (pages = new Map(saved as typeof pages)),
      };
      const { stateMachine } = valueMachine(own, { ...ports, codec });
      const encode = (edit: Edit) => codec.encode(codec === jsonCodec ? edit : { ...edit, counts: Uint8Array.of(1) });
      return { machine: stateMachine, opening: [], encode, facts: () => pages };
    },
  };
}

type Row = Edit & { readonly id: bigint; readonly blob: Uint8Array };

/** Exports and imports its rows one by one, and stores its applied index with them. */
const database: Subject<Edit> = {
  step: edits,
  open() {
    let rows: Row[] = [];
    const own = {
      isDatabase: true,
      appliedIndex: () => Number(rows.at(-1)?.id ?? 0),
      apply(edit: Edit, index: number) {
        return rows.push({ ...edit, id: BigInt(index), blob: Uint8Array.of(index) });
      },
      snapshot: () => Readable.from(rows),
      async restore(saved: unknown) {
        rows = [];
        for await (const row of saved as AsyncIterable<Row>) rows.push(row);
      },
    };
    const { stateMachine: machine, onDisk } = valueMachine(own, { ...ports, codec: jsonCodec });
    expect(onDisk).toBeDefined();
    return { machine, onDisk, opening: [], encode: (edit) => jsonCodec.encode(edit), facts: () => rows };
  },
};

const v8Codec: Codec = { encode: serialize, decode: deserialize };
const subjects: Readonly<Record<string, Subject<unknown>>> = {
  kv: store,
  chat: rooms,
  'dfs-meta': files,
  raft: map,
  'a program in JSON': program(jsonCodec, false),
  'a program in parts': program(jsonCodec, true),
  'a program with a codec': program(v8Codec, false),
  'a program with a codec, in parts': program(v8Codec, true),
  'a database': database,
};

function resultOf(machine: SessionedStateMachine, entry: Entry): string {
  const outcome = machine.apply(entry);
  return outcome.type === 'done' ? hashOf([outcome.answer]) : outcome.reason;
}

function* cut(bytes: Uint8Array, pieceBytes: number): Generator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += pieceBytes) yield bytes.subarray(at, at + pieceBytes);
}

/** Returns the size of the snapshot. */
async function checkRun<Step>(subject: Subject<Step>, run: Run<Step>): Promise<number> {
  const [original, copy] = [subject.open(), subject.open()];
  const first = new SessionedStateMachine(original.machine, undefined, original.onDisk);
  const second = new SessionedStateMachine(copy.machine, undefined, copy.onDisk);
  let index = 0;
  let session = 0;
  const entryOf = (command: Uint8Array, sequence = index): Entry => ({
    index: ++index,
    term: 1,
    payload: { type: 'command', command, session, sequence, acknowledged: Math.max(1, sequence - 3) },
  });

  for (const command of original.opening) first.apply(entryOf(command));
  first.apply({ index: ++index, term: 1, payload: { type: 'register' } });
  if (run.hasSession) session = index;
  let last: Uint8Array | undefined;
  for (const step of run.before) {
    last = original.encode(step, index + 1);
    first.apply(entryOf(last));
  }

  const snapshot = Buffer.concat(await Readable.from(first.snapshot()).toArray());
  await second.restore(Readable.from(cut(snapshot, Math.max(run.pieceBytes, snapshot.length >> 5))));
  expect(copy.facts()).toEqual(original.facts());

  // Both get the same bytes, as a follower gets those in the cache of its leader.
  const applyToBoth = (entry: Entry): void => expect(resultOf(first, entry)).toBe(resultOf(second, entry));
  if (last !== undefined) applyToBoth(entryOf(last, index - 1)); // a client repeats its command
  for (const step of run.after) applyToBoth(entryOf(original.encode(step, index + 1)));
  expect(copy.facts()).toEqual(original.facts());
  return snapshot.length;
}

test('each replicated role of grp is a subject', () => {
  expect(Object.keys(subjects)).toEqual(expect.arrayContaining([...groupsOf(Object.values(builtIn))]));
});

test.each(Object.entries(subjects))('a restored machine of %s continues as the original', async (_, subject) => {
  const steps = fc.array(subject.step, { maxLength: 50, size: 'max' });
  const pieceBytes = fc.constantFrom(1, 65_536, 2 ** 30);
  const runs = fc.record({ before: steps, after: steps, pieceBytes, hasSession: fc.boolean() });
  let largestBytes = 0;
  const property = fc.asyncProperty(runs, async (run) => {
    largestBytes = Math.max(largestBytes, await checkRun(subject, run));
  });
  await fc.assert(property, { seed: 1, numRuns: scaled(160), endOnFailure: true });
  expect(largestBytes, 'the machine has accepted the largest commands').toBeGreaterThan(65_536);
});

test('kv restores the response to a batch of 16 long reads, which a stored log may have', async () => {
  const puts = ['a', 'b', 'c'].map((key, id) => ({ id, requests: [kv.put(key, largestValue)] }));
  const before = [...puts, { id: 3, requests: Array.from({ length: 16 }, () => readAll) }];
  expect(await checkRun(store, { before, after: [], pieceBytes: 65_536, hasSession: false })).toBeGreaterThan(43e6);
});
