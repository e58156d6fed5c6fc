// A small put or a removal takes effect once, however late its copy comes.
import { seededRandom } from '@grp/sim/internal';
import { expect, test } from 'vitest';
import { KnownPosition, WriteAttempts } from '../src/client/positions.ts';
import { serviceConfig } from '../src/config.ts';
import { failed, type MetaReply, type MetaRequest } from '../src/messages.ts';
import { RequestMachine } from '../src/service/request-machine.ts';
import type { RequestEffect, RequestInput } from '../src/service/requests.ts';
import { Log, sha256 } from './support.ts';

const requestsMax = 16;
const commit = {
  kind: 'commit-put',
  name: 'a',
  requestId: 'r',
  blob: 'ab'.repeat(16),
  epoch: 0,
  bytes: 4,
  sha256,
} as const;
const smallPut: MetaRequest = { ...commit, acks: [], content: new Uint8Array(4) };
const removal: MetaRequest = { kind: 'remove', name: 'a', requestId: 'r' };
const writes = [
  ['a small put', smallPut],
  ['a removal', removal],
] as const;

/** A new leader with the file `a`, whose log has forgotten some ids. */
function leader() {
  const log = new Log({ requestsMax, tombstonesMax: requestsMax });
  log.join(3);
  let blob = 0;
  const overwrite = (count: number): void => {
    for (let left = count; left > 0; left--) log.put('a', ++blob, ['n1', 'n2']);
  };
  overwrite(2 * requestsMax);

  const options = { meta: log.meta, config: serviceConfig.defaults, random: seededRandom(1), free: () => new Map() };
  const service = new RequestMachine({ ...options, hasHeartbeat: () => true });
  const proposed: Extract<RequestEffect, { type: 'propose' }>[] = [];
  const replies: MetaReply[] = [];
  const step = (input: RequestInput): void => {
    for (const effect of service.step([input], 0)) {
      if (effect.type === 'propose') proposed.push(effect);
      if (effect.type === 'reply') replies.push(effect.reply);
    }
  };
  step({ type: 'leadership', leading: true, serving: true, leader: 'h:1' });
  const send = (request: MetaRequest, since: number): void =>
    step({ type: 'request', ticket: 1, request: { ...request, since } as MetaRequest, wallMs: 5, isCurrent: true });
  /** Applies all entries, and calls `between` after each. Returns the replies. */
  const drain = (between = (): void => {}): MetaReply[] => {
    for (let next = proposed.shift(); next !== undefined; next = proposed.shift()) {
      const answer = log.meta.apply(next.bytes, ++log.index);
      between();
      step({ type: 'proposed', entry: next.entry, answer });
    }
    return replies.splice(0);
  };
  const newest = () => log.meta.state.newest('a')?.version;
  return { log, since: log.meta.state.position, overwrite, send, drain, newest };
}

test.each(writes)('the copy of %s gets the first result, and is too old when its id is forgotten', (_, request) => {
  const { log, since, overwrite, send, drain, newest } = leader();
  send(request, since);
  const first = drain();
  expect(first).toMatchObject([{ kind: 'committed', version: newest(), position: log.meta.state.position }]);
  send(request, since);
  expect(drain()).toMatchObject([{ kind: 'committed', version: newest() }]);

  overwrite(3 * requestsMax);
  const before = newest();
  send(request, since);
  expect(drain()).toEqual([{ kind: 'too-old', position: log.meta.state.position }]);
  expect(newest()).toBe(before);
});

test('a copy waits for the pending entry with its id, which may be forgotten at once', () => {
  const { since, overwrite, send, drain } = leader();
  send({ ...removal, requestId: 'first of this leader', name: 'b' }, since);
  drain();
  send(removal, since);
  send(removal, since);
  expect(drain(() => overwrite(requestsMax)).map(({ kind }) => kind)).toEqual(['committed', 'too-old']);
});

test('a copy waits for the entries of an earlier leader', () => {
  const { log, since, overwrite, send, drain, newest } = leader();
  send(removal, since);
  log.one({ kind: 'remove', name: 'a', requestId: 'r', at: 1 });
  overwrite(requestsMax);
  const before = newest();
  expect([drain()[0]?.kind, newest()]).toEqual(['too-old', before]);
});

test('a higher limit does not bring forgotten ids back', () => {
  const { log, send, drain } = leader();
  log.meta.setLimits({ requestsMax: 1_000 });
  send(removal, 1);
  expect(drain()).toMatchObject([{ kind: 'too-old' }]);
});

const tooOld = { kind: 'too-old', position: 900 } as const;

test.each([
  ['a follower has refused it', { kind: 'not-leader' }, true, 900],
  ['the leader was busy', failed('DFS_BUSY', ''), true, 900],
  ['a response was lost', undefined, false, 7],
  ['the log did not respond', failed('DFS_META_NO_QUORUM', '', true), false, 7],
] as const)(
  'a write that is too old is repeated only if it cannot have taken effect: %s',
  (_, reply, isRepeated, since) => {
    const known = new KnownPosition();
    known.note({ kind: 'not-found', position: 7 }, 0);
    const write = new WriteAttempts(known);
    write.end(write.begin(removal), reply);
    const second = write.begin(removal);
    known.note(tooOld, 0);
    expect(write.end(second, tooOld)).toBe(isRepeated);
    expect(write.begin(removal)).toMatchObject({ since });
  },
);

test('a client asks for a position only after a second without one, and not for a large put', () => {
  const known = new KnownPosition();
  known.note({ kind: 'committed', version: 7, holders: [], serversChangedAt: 0 }, 0);
  const write = new WriteAttempts(known);
  const largePut: MetaRequest = { ...commit, acks: [{ node: 'n1', incarnation: 1, epoch: 1 }] };
  const asks = [write.needsPosition(smallPut, 1_000), write.needsPosition(smallPut, 1_001)];
  expect([...asks, write.needsPosition(largePut, 1_001)]).toEqual([false, true, false]);

  expect(write.begin(largePut)).toBe(largePut);
  write.end(write.begin(smallPut), undefined);
  expect(write.begin(largePut)).toMatchObject({ since: 7 });
});

test('a put that comes too late learns up to which position the log has forgotten results', () => {
  const { log, since, send, drain } = leader();
  log.one({ kind: 'tombstone', blob: commit.blob, holders: [] });
  send({ ...commit, epoch: since, acks: [] }, log.meta.state.position);
  expect(drain()).toEqual([{ kind: 'tombstoned', forgottenTo: log.meta.state.position - requestsMax }]);
});
