// A put whose response is lost, and whose request id the log forgets before the put asks again.
import { seededRandom } from '@grp/sim/internal';
import { expect, test } from 'vitest';
import { PutMachine, type PutEffect, type PutInput, type PutOptions } from '../src/client/put-machine.ts';
import { clientConfig, serviceConfig } from '../src/config.ts';
import type { MetaReply, MetaRequest } from '../src/messages.ts';
import { viewOf } from '../src/meta/reads.ts';
import { RequestMachine } from '../src/service/request-machine.ts';
import { Log, sha256 } from './support.ts';

const requestsMax = 16;
const inline = { content: new Uint8Array(4), sha256 };
const unknown = { failure: { code: 'DFS_META_UNREACHABLE', context: { problem: expect.stringContaining('unknown') } } };

interface Scene {
  readonly log: Log;
  /** Other clients make so many puts. */
  readonly others: (count: number) => void;
  readonly erase: () => void;
  /** The leader takes no more content, and the file servers are full. */
  readonly fill: () => void;
}

/** Runs a put whose first commit gets no response. Returns how it ends, and the number of versions of its file. */
function outcome(options: Partial<PutOptions>, meanwhile: (scene: Scene) => void, isFirstApplied = true) {
  const log = new Log({ requestsMax });
  let [now, blob, isFull, isFirst] = [0, 0, false, true];
  const scene: Scene = {
    log,
    others(count) {
      for (let left = count; left > 0; left--) log.put(`other${++blob}`, blob, ['n1', 'n2']);
    },
    erase: () => void log.one({ kind: 'remove', name: 'a', requestId: 'erase', at: 1, erase: 0 }),
    fill: () => void (isFull = true),
  };
  const servers = [...log.join(3).keys()];
  scene.others(2 * requestsMax);

  const random = seededRandom(1);
  const free = () => new Map(isFull ? servers.map((id) => [id, 0]) : []);
  const config = serviceConfig.defaults;
  const service = new RequestMachine({ meta: log.meta, config, random, free, hasHeartbeat: () => true });
  service.step([{ type: 'leadership', leading: true, serving: true, leader: 'h:1' }], now);
  const respond = (request: MetaRequest): MetaReply => {
    let [effect] = service.step([{ type: 'request', ticket: 1, request, wallMs: 5, isCurrent: true }], now);
    if (effect?.type === 'barrier') [effect] = service.step([{ ...effect, failure: undefined }], now);
    if (effect?.type === 'propose') {
      const applied = log.meta.apply(effect.bytes, ++log.index);
      [effect] = service.step([{ type: 'proposed', entry: effect.entry, answer: applied }], now);
    }
    if (effect?.type !== 'reply') throw new Error('no reply');
    return effect.reply;
  };

  const inputsFor = (effect: PutEffect): readonly PutInput[] => {
    if (effect.type === 'open-stream') {
      const { stream, to, epoch } = effect;
      if (isFull) return [{ type: 'stream-failed', stream, problem: 'full' }];
      const ack = { node: to.id, incarnation: to.incarnation, epoch };
      return [
        { type: 'source-ended', bytes: 4, sha256 },
        { type: 'stored', stream, ack },
      ];
    }
    if (effect.type !== 'request') return [];
    const { call, request } = effect;
    if (!isFirst || request.kind !== 'commit-put') return [{ type: 'reply', call, reply: respond(request) }];
    isFirst = false;
    if (isFirstApplied) respond(request);
    meanwhile(scene);
    return [{ type: 'unanswered', call }];
  };

  const common = { name: 'a', requestId: 'r', replicas: 3, replayable: true, reserveBytes: 0 };
  const put = new PutMachine({
    ...common,
    config: clientConfig.defaults,
    random,
    view: viewOf(log.meta.state),
    ...options,
  });
  for (let inputs: readonly PutInput[] = [{ type: 'start' }]; ;) {
    if (inputs.length === 0) now = put.nextDeadline() as number;
    const effects = put.step(inputs, now);
    const end = effects.find(({ type }) => type === 'done' || type === 'failed');
    if (end !== undefined) return { ...end, versions: log.meta.state.files.countOf('a') };
    inputs = effects.flatMap(inputsFor);
  }
}

const kinds = [
  ['a small put', { inline }],
  ['a small put with a condition', { inline, ifAbsent: true }],
  ['a large put', {}],
  ['a large put with a condition', { ifAbsent: true }],
] as const;

test.each(kinds)('%s succeeds once if its version is still there', (_, options) => {
  const afterFilling = ({ others, fill }: Scene): void => {
    others(requestsMax);
    fill();
  };
  expect(outcome(options, ({ others }) => others(requestsMax))).toMatchObject({ type: 'done', versions: 1 });
  expect(outcome(options, afterFilling)).toMatchObject({ type: 'done', versions: 1 });
});

test.each(kinds)('%s says that its outcome is unknown if its version is deleted, too', (_, options) => {
  const meanwhile = ({ erase, others }: Scene): void => {
    erase();
    others(requestsMax);
  };
  expect(outcome(options, meanwhile)).toMatchObject({ ...unknown, versions: 0 });
});

test.each(kinds)('%s succeeds if its version is deleted, but its id is remembered', (_, options) => {
  expect(outcome(options, ({ erase }) => erase())).toMatchObject({ type: 'done', versions: 0 });
});

test('a put that was never applied fails for certain, although the log has forgotten other requests', () => {
  const meanwhile = ({ others, fill }: Scene): void => {
    others(requestsMax);
    fill();
  };
  expect(outcome({ inline }, meanwhile, false)).toMatchObject({ failure: { code: 'DFS_NO_SERVERS' }, versions: 0 });
});
