import { decodeSerf, encodeSerf } from '@grp/memberlist-wire';
import { describe, expect, test } from 'vitest';
import type { KeyChangeError, KeyReport } from '../src/api.ts';
import type { QueryResult } from '../src/index.ts';
import { Cluster, type ClusterOptions } from './support/cluster.ts';

const key = (fill: number): Uint8Array => new Uint8Array(32).fill(fill);
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const text = (payload: Uint8Array): string => new TextDecoder().decode(payload);

function cluster(options: ClusterOptions = {}): Cluster {
  return new Cluster({ count: 3, ...options }).form();
}

describe('queries', () => {
  /** Everyone responds with its own name. */
  function respondingCluster(options: ClusterOptions = {}): Cluster {
    const all = cluster(options);
    for (const name of all.names) {
      all.node(name).on((event) => event.type === 'query' && event.respond(bytes(`${name} ${text(event.payload)}`)));
    }
    return all;
  }

  async function responses(all: Cluster, promise: Promise<QueryResult>): Promise<string[]> {
    let result: QueryResult | undefined;
    void promise.then((value) => (result = value));
    await all.world.run(20_000);
    return (result?.responses ?? []).map(({ from, payload }) => `${from}: ${text(payload)}`).toSorted();
  }

  test('collect a response of everyone, or of those that are meant', async () => {
    const all = respondingCluster();
    all.node('n3').setTags({ role: 'db' });
    await all.world.run(2_000);
    const swim = all.node('n1');
    expect(await responses(all, swim.query('who', { payload: bytes('?') }))).toEqual([
      'n1: n1 ?',
      'n2: n2 ?',
      'n3: n3 ?',
    ]);
    expect(await responses(all, swim.query('who', { names: ['n2'] }))).toEqual(['n2: n2 ']);
    expect(await responses(all, swim.query('who', { tags: { role: '^d' } }))).toEqual(['n3: n3 ']);
    expect(await responses(all, swim.query('who', { names: ['nobody'] }))).toEqual([]);
  });

  test('say who saw them, and end at their deadline when somebody keeps still', async () => {
    const all = cluster();
    let result: QueryResult | undefined;
    const startedAt = all.world.now;
    let tookMs = 0;
    void all
      .node('n1')
      .query('who', { acknowledge: true, timeoutMs: 2_500 })
      .then((value) => {
        result = value;
        tookMs = all.world.now - startedAt;
      });
    await all.world.run(5_000);
    expect(result?.responses).toEqual([]);
    expect(result?.acknowledgements.toSorted()).toEqual(['n1', 'n2', 'n3']);
    expect(tookMs).toBe(2_500);
  });

  test('beyond 1,024 bytes are refused, and given up by a signal', async () => {
    const all = cluster();
    const swim = all.node('n1');
    await expect(swim.query('q', { payload: new Uint8Array(1_024) })).rejects.toMatchObject({
      code: 'SWIM_QUERY_TOO_LONG',
      kind: 'usage',
      context: { max: 1_024 },
    });
    await expect(swim.query('q', { signal: AbortSignal.abort() })).rejects.toMatchObject({ name: 'AbortError' });
    const controller = new AbortController();
    const asked = swim.query('q', { signal: controller.signal, timeoutMs: 60_000 }).catch((error: unknown) => error);
    await all.world.run(500);
    controller.abort(new Error('enough'));
    expect(await asked).toMatchObject({ message: 'enough' });
    await all.world.run(60_000);
    expect(all.faults).toEqual([]);
  });

  test('more than 256 open ones are refused as busy', async () => {
    const all = cluster();
    const swim = all.node('n1');
    const outcomes = await Promise.all(
      Array.from({ length: 257 }, (_, index) => {
        const asked = swim.query(`q${index}`, { timeoutMs: 3_600_000 }).then(
          () => '',
          (error: { code: string }) => error.code,
        );
        return index < 256 ? Promise.resolve('open') : asked;
      }),
    );
    expect(outcomes.at(-1)).toBe('SWIM_BUSY');
    swim.stop();
  });

  test('that find the inbox full are refused as busy, and the overflow is counted', async () => {
    const all = cluster();
    const swim = all.node('n1');
    let asked: Promise<unknown> = Promise.resolve();
    const cancel = swim.on(() => {
      cancel(); // called by the machine's own driver, which takes nothing more before this is over
      for (let count = 0; count < 65_536; count++) swim.hint(swim.self.id);
      asked = swim.query('q').catch((error: unknown) => error);
    });
    swim.sendEvent('e', bytes('x'));
    expect(await asked).toMatchObject({ code: 'SWIM_BUSY', context: { what: 'inputs' } });
    expect(swim.health().dropped).toEqual({ 'inbox-limit': 1 });
    await all.world.run(5_000);
    expect(all.isWhole()).toBe(true);
  });

  test('a response given twice, too long or too late is no response', async () => {
    const all = cluster();
    const responders: ((payload: Uint8Array) => void)[] = [];
    all.node('n2').on((event) => {
      if (event.type !== 'query') return;
      event.respond(new Uint8Array(1_100));
      event.respond(bytes('first'));
      event.respond(bytes('second'));
      responders.push((payload) => event.respond(payload));
    });
    expect(await responses(all, all.node('n1').query('q', { names: ['n2'] }))).toEqual(['n2: first']);
    responders[0]?.(bytes('late'));
    all.node('n2').stop();
    responders[0]?.(bytes('stopped'));
    await all.world.run(1_000);
    expect(all.faults).toEqual([]);
  });
});

describe('keys', () => {
  /** Returns the report of a step that must fail. */
  const failure = (request: Promise<KeyReport>): Promise<KeyReport> =>
    request.then(
      () => expect.unreachable('the step has succeeded'),
      (error: KeyChangeError) => {
        expect(error).toMatchObject({ code: 'SWIM_KEY_CHANGE_FAILED' });
        return error.report;
      },
    );

  test('without a keyring there are none to manage', async () => {
    const swim = cluster().node('n1');
    const { keys } = swim;
    for (const request of [keys.list(), keys.install(key(1)), keys.use(key(1)), keys.remove(key(1))]) {
      await expect(request).rejects.toMatchObject({ code: 'SWIM_NO_KEYRING', kind: 'usage' });
    }
  });

  test('rotate everywhere without a member lost; what cannot be done is reported by member', async () => {
    const all = cluster({ key: key(7) });
    const { keys } = all.node('n1');
    const report = async <Value>(request: Promise<Value>): Promise<Value> => {
      await all.world.run(10_000);
      return request;
    };
    const base64 = (bytesOfKey: Uint8Array): string => Buffer.from(bytesOfKey).toString('base64');
    expect(await report(keys.install(key(8)))).toEqual({ answered: 3, members: 3, keys: {}, errors: {} });
    expect((await report(keys.list())).keys).toEqual({ [base64(key(7))]: 3, [base64(key(8))]: 3 });
    const inUse = 'The primary key cannot be removed.';
    expect((await report(failure(keys.remove(key(7))))).errors).toEqual({ n1: inUse, n2: inUse, n3: inUse });
    await report(keys.use(key(8)));
    expect((await report(keys.remove(key(7)))).errors).toEqual({});
    expect((await report(keys.list())).keys).toEqual({ [base64(key(8))]: 3 });
    await all.world.run(20_000);
    expect(all.isWhole()).toBe(true);
    expect(all.eventsOf('suspect', 'down')).toEqual([]);
    expect((await report(failure(keys.install(new Uint8Array(5))))).errors['n2']).toContain('5');
  });

  /** Three members that have the keys 7 and 8, and encrypt with 8. `holders` counts those that have the key 7. */
  async function rotating(ports: ClusterOptions['ports'] = () => ({})) {
    const all = cluster({ key: key(7), ports });
    const { keys } = all.node('n1');
    const report = async <Value>(request: Promise<Value>): Promise<Value> => {
      await all.world.run(10_000);
      return request;
    };
    await report(keys.install(key(8)));
    await report(keys.use(key(8)));
    const holders = async () => (await report(keys.list())).keys[Buffer.from(key(7)).toString('base64')] ?? 0;
    return { all, keys, report, holders };
  }

  test.each(['install', 'use'] as const)('%s fails if a live member is silent, but list does not', async (step) => {
    const { all, keys, report } = await rotating();
    all.world.pause('n3');
    const partial = { answered: 2, members: 3, silent: ['n3'] };
    expect(await report(Promise.all([failure(keys[step](key(7))), keys.list()]))).toMatchObject([partial, partial]);
  });

  test('use fails if the members lack the key', async () => {
    const { keys, report } = await rotating();
    const error = await report(keys.use(key(9)).catch((cause: unknown) => cause));
    expect(error).toMatchObject({ message: expect.stringMatching(/"use" .*3 of 3 responded; n\d: /) });
  });

  test('are removed from no member while one objects', async () => {
    const stored = new Set(['n3']);
    const { keys, report, holders } = await rotating(({ name }) => ({
      async beforeKeyRemoval([first]) {
        if (first === 7 && stored.has(name)) throw new Error('It is stored.');
      },
    }));
    const done = { answered: 3, members: 3, keys: {}, errors: {} };
    expect(await report(failure(keys.remove(key(7))))).toEqual({ ...done, errors: { n3: 'It is stored.' } });
    expect(await holders()).toBe(3);
    expect(await report(keys.remove(key(9)))).toEqual(done);
    stored.clear();
    expect(await report(keys.remove(key(7)))).toEqual(done);
    expect(await holders()).toBe(0);
  });

  test('are removed from no member while one encrypts with them', async () => {
    const { all, keys, report, holders } = await rotating();
    const payload = encodeSerf({ type: 'key-request', key: key(7) });
    await report(all.node('n1').query('_serf_use-key', { payload, names: ['n2'] }));
    expect((await report(failure(keys.remove(key(7))))).errors).toEqual({ n2: 'The primary key cannot be removed.' });
    expect(await holders()).toBe(3);
  });

  test('stay on a member that objects, if a Serf agent removes them without a trial', async () => {
    const { all, report, holders } = await rotating(({ name }) =>
      name === 'n3' ? { beforeKeyRemoval: () => Promise.reject(new Error('It is stored.')) } : {},
    );
    const payload = encodeSerf({ type: 'key-request', key: key(7) });
    const { responses } = await report(all.node('n1').query('_serf_remove-key', { payload }));
    const refusal = decodeSerf(responses.find(({ from }) => from === 'n3')!.payload);
    expect([refusal, await holders()]).toMatchObject([{ result: false, message: 'It is stored.' }, 1]);
  });

  test('stay while a live member is silent, and are removed once it is down', async () => {
    const { all, keys, report, holders } = await rotating();
    all.world.pause('n3');
    const refused = await report(failure(keys.remove(key(7))));
    expect(refused).toMatchObject({ silent: ['n3'], errors: { n3: expect.stringContaining('did not respond') } });
    expect(await holders()).toBe(2);
    expect(await report(keys.remove(key(7)))).toEqual({ answered: 2, members: 2, keys: {}, errors: {} });
    expect(await holders()).toBe(0);
  });
});
