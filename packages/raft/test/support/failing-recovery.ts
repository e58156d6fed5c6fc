// Fails each disk call of a recovery in turn, and checks the directory: node failing-recovery.ts DIRECTORY FAULT [linked]
import { withFault } from './failing-fs.ts';
import assert from 'node:assert/strict';
import {
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { jsonCodec, systemClock, systemRandom, type GrpError } from '@grp/core';
import { openLog } from '@grp/storage';
import { levelMark } from '@grp/storage/internal/node';
import { nodeDisk } from '@grp/storage/node';
import { levelEntry } from '../../src/managed/level/rules.ts';
import { finishSwap } from '../../src/nodejs/log-swap.ts';
import { continueAlone } from '../../src/nodejs/new-group.ts';
import { firstVoter, programFormat } from '../../src/nodejs/program-formats.ts';
import { ServerFolder, type Identity } from '../../src/nodejs/server-folder.ts';
import { randomDigits } from '../../src/nodejs/server-system.ts';
import { PayloadCodec } from '../../src/protocol/payload.ts';
import { openRaftStorage } from '../../src/server/log-storage.ts';
import { typedStateMachine } from '../../src/state/value-machine.ts';

const owner = { id: 'a', group: 'raft', servers: { a: 'a:1', b: 'b:1', c: 'c:1' } };

function folderAt(path: string): ServerFolder {
  return new ServerFolder({ path, group: owner.group, format: programFormat(path, owner) });
}

/** The directory of a, whose fourth entry is corrupt. */
async function createSurvivor(path: string): Promise<void> {
  mkdirSync(path);
  const disk = nodeDisk(path);
  const log = await openLog({
    disk,
    clock: systemClock(),
    exclusive: false,
    config: { firstSegmentBytes: 8_192, batchBytesMax: 1_024, entryBytesMax: 1_024 },
  });
  const { storage } = await openRaftStorage(log, { payloads: new PayloadCodec(), random: systemRandom() });
  for (const [at, text] of ['tea', 'level 5', 'milk', 'rotten', 'bread', 'jam'].entries()) {
    const payload = {
      type: 'command',
      session: 0,
      sequence: 0,
      acknowledged: 0,
      command: text === 'level 5' ? levelEntry(5) : jsonCodec.encode(text),
    } as const;
    const write = { number: at + 1, entries: [{ index: at + 1, term: 1, payload }], commit: at };
    await new Promise((done) => storage.persist({ ...write, hardState: { term: 1, vote: 'a' } }, done));
  }
  storage.close();
  await log.close();
  disk.close();

  levelMark(path).write(5);
  await folderAt(path).writeIdentity(firstVoter(owner));
  await folderAt(path).saveMemory({ groupId: { value: '0123', state: 'final' } });
  for (const [name, text] of Object.entries(readFiles(path))) {
    writeFileSync(join(path, name), text.replace('rotten', 'ROTTEN'), 'latin1');
  }
}

function readFiles(path: string): Record<string, string> {
  const folders = [path, join(path, 'log')];
  const paths = folders
    .flatMap((folder) => readdirSync(folder).map((name) => join(folder, name)))
    .filter((file) => statSync(file).isFile());
  return Object.fromEntries(paths.map((file) => [file.slice(path.length), readFileSync(file, 'latin1')]));
}

/** Returns the state that the recovery has found. */
async function recover(path: string): Promise<readonly string[]> {
  let texts: string[] = [];
  const machine = {
    apply: (text: string) => texts.push(text),
    snapshot: () => texts,
    restore: (saved: string[]) => void (texts = saved),
  };
  const folder = folderAt(path);
  await finishSwap(folder);
  await continueAlone(folder, {
    identity: (await folder.readIdentity()) as Identity,
    lineage: randomDigits(),
    stateMachine: typedStateMachine(machine, jsonCodec),
    raiseLevel: (level) => void texts.push(`level ${level}`),
    replacesGroup: true,
    keepIn: join(path, 'set-aside/old'),
    prepare: async () => [],
  });
  return texts;
}

const needsSpace = new Set(['mkdir', 'write', 'writeFile', 'writeFileSync']);
/** The error, whether all later calls get it too, and the calls that it can hit. */
const faults = {
  once: { code: 'EIO', isLasting: false, hits: () => true },
  full: { code: 'ENOSPC', isLasting: true, hits: (call: string) => needsSpace.has(call) },
  killed: { code: 'EIO', isLasting: true, hits: () => true },
  otherDisk: {
    code: 'EXDEV',
    isLasting: true,
    hits: (call: string, [, to]: readonly unknown[]) => call === 'rename' && String(to).includes('set-aside'),
  },
};

/** Returns what the next start finds. */
async function check(path: string, before: object, error: GrpError | undefined): Promise<'whole' | 'nothing'> {
  assert.doesNotMatch(error?.hint ?? '', /empty|delete|remove/i);
  const folder = folderAt(path);
  await finishSwap(folder); // as each start does
  const isRecovered = (await folder.readIdentity())?.lineage !== undefined;
  assert.deepEqual(readFiles(isRecovered ? join(path, 'set-aside/old') : path), before);
  if (error?.code !== 'RAFT_RECOVERY_UNFINISHED') assert.equal(isRecovered, error === undefined);
  assert.deepEqual(
    [...readdirSync(path), ...readdirSync(join(path, 'log'))].filter((name) => /recovering|draft/.test(name)),
    [],
  );
  if (!isRecovered) return 'nothing';

  assert.deepEqual(readdirSync(path), ['log', 'server-copy.json', 'server.json', 'set-aside']);
  assert.equal(levelMark(path).read(), 5);
  assert.deepEqual(await recover(path), ['tea', 'level 5', 'milk']);
  const { former, formerLineage } = (await folder.readIdentity()) as Identity;
  assert.deepEqual([former, formerLineage], [['b', 'c'], undefined]);
  return 'whole';
}

const original = join(process.argv[2] as string, 'original');
const { code, isLasting, hits } = faults[process.argv[3] as keyof typeof faults];
await createSurvivor(original);
const [outcomes, calls] = [new Set<string>(), new Set<string>()];

for (let chosen = 0; ; chosen++) {
  const path = `${original}-${chosen}`;
  cpSync(original, path, { recursive: true });
  if (process.argv[4] === 'linked') {
    renameSync(join(path, 'log'), `${path}-log`);
    symlinkSync(`${path}-log`, join(path, 'log'));
  }
  let count = 0;
  const inject = (call: string, args: readonly unknown[]): string | undefined => {
    calls.add(call);
    const distance = hits(call, args) ? count++ - chosen : -1;
    return distance === 0 || (distance > 0 && isLasting) ? code : undefined;
  };
  const error = await withFault(inject, () => recover(path)).then(
    () => undefined,
    (cause: unknown) => cause as GrpError,
  );

  const outcome = await check(path, readFiles(original), error).catch((cause: unknown) => {
    throw new Error(`after call ${chosen}, with the error: ${error?.message}`, { cause });
  });
  outcomes.add(outcome);
  rmSync(path, { recursive: true });
  if (count > chosen) continue;

  process.stdout.write(JSON.stringify({ outcomes: [...outcomes].toSorted(), calls: [...calls], failedCount: chosen }));
  break;
}
