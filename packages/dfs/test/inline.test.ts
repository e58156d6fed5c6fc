import { describe, expect, test } from 'vitest';
import { seededRandom } from '@grp/sim/internal';
import { GetMachine } from '../src/client/get-machine.ts';
import { PutMachine } from '../src/client/put-machine.ts';
import { clientConfig, serviceConfig } from '../src/config.ts';
import { decodeCommands } from '../src/meta/commands.ts';
import { inlineBytesMax } from '../src/meta/inline-content.ts';
import { DfsMeta } from '../src/meta/meta.ts';
import { inlineFor, lookup } from '../src/meta/reads.ts';
import type { MetaReply, MetaRequest } from '../src/messages.ts';
import { RequestMachine } from '../src/service/request-machine.ts';
import type { RequestEffect } from '../src/service/requests.ts';
import { blobId, joinOf, Log, sha256 } from './support.ts';

const content = new Uint8Array([1, 2, 3]);

/** Three servers, and a file whose content is in the log only. */
function logWithFile(): Log {
  const log = new Log();
  log.join(3);
  log.put('a', 1, ['n1', 'n2', 'n3'], { content, bytes: 3 });
  return log;
}

function store(log: Log, node: string, incarnation = log.meta.state.servers.get(node)?.incarnation ?? 0): void {
  const ack = { node, incarnation, epoch: log.meta.state.position };
  log.do({ kind: 'add-holders', items: [{ blob: blobId(1), ack }] });
}

const dueAt = (log: Log, node: string): readonly string[] => inlineFor(log.meta.state, node).map(({ blob }) => blob);

describe('content in a log entry', () => {
  test('is kept until every holder has stored it, and is read from the metadata until then', () => {
    const log = logWithFile();
    const found = lookup(log.meta.state, { name: 'a', inlineMax: 3 });
    expect(found).toMatchObject({ kind: 'found', content });
    expect(lookup(log.meta.state, { name: 'a', inlineMax: 2 })).not.toHaveProperty('content');
    store(log, 'n1');
    store(log, 'n2');
    expect([dueAt(log, 'n1'), dueAt(log, 'n3')]).toEqual([[], [blobId(1)]]);
    store(log, 'n3');
    expect(log.meta.state.inline).toMatchObject({ size: 0, bytes: 0 });
  });

  test('is stored by any server when no copy counts, as after a restart of all of them', () => {
    const log = logWithFile();
    store(log, 'n1');
    const before = log.meta.state.servers.get('n1')?.incarnation;
    for (const node of ['n1', 'n2', 'n3']) log.do(joinOf(node, `${node}-2`));
    store(log, 'n1', before); // of the incarnation before: it does not count
    expect([dueAt(log, 'n1'), dueAt(log, 'n2')]).toEqual([[blobId(1)], [blobId(1)]]);
  });

  // Seed 39 of dfs-two-stores: the file left with the disks of another store.
  test('stays in the log if no copy counts and the disk may be wrong, but a new file is stored there', () => {
    const log = logWithFile();
    for (const node of ['n1', 'n2', 'n3']) log.do(joinOf(node, `${node}-2`));
    log.put('b', 2, ['n1', 'n2', 'n3'], { content, bytes: 3 });

    const due = inlineFor(log.meta.state, 'n1', Infinity, () => false, true);
    expect(due.map(({ blob }) => blob)).toEqual([blobId(2)]);
    expect(lookup(log.meta.state, { name: 'a', inlineMax: 3 })).toMatchObject({ kind: 'found', content });
    expect(dueAt(log, 'n1')).toEqual([blobId(1), blobId(2)]);
  });

  // Seed 412 of the scenario repair: the only holder had a corrupt replica, so no server could be the source of a copy.
  test('is stored again by a holder that has found its replica corrupt', () => {
    const log = new Log();
    log.join(3);
    log.put('a', 1, ['n1', 'n2'], { content, bytes: 3, replicas: 2 });
    store(log, 'n1');
    log.do(joinOf('n2', 'n2-2'));

    const dueIfCorrupt = (node: string) => inlineFor(log.meta.state, node, Infinity, () => true);
    expect(dueAt(log, 'n1')).toEqual([]);
    expect(dueIfCorrupt('n1')).toEqual([{ blob: blobId(1), content, sha256 }]);
    expect(dueIfCorrupt('n3')).toEqual([]);
  });

  test('is let go when the missing holder is lost', () => {
    const log = logWithFile();
    store(log, 'n1');
    store(log, 'n2');
    log.do({ kind: 'down', node: 'n3', incarnation: 3 });
    expect(log.meta.state.inline.size).toBe(0);
  });

  test('goes with its version, and is in snapshots before', () => {
    const log = logWithFile();
    store(log, 'n2');
    const copy = new DfsMeta();
    copy.restore(log.meta.snapshot());
    expect(copy.snapshot()).toEqual(log.meta.snapshot());
    expect(inlineFor(copy.state, 'n1')).toEqual([{ blob: blobId(1), content, sha256 }]);
    expect(inlineFor(copy.state, 'n2')).toEqual([]);
    log.put('a', 2, ['n1', 'n2'], { keep: 1 });
    expect(log.meta.state.inline).toMatchObject({ size: 0, bytes: 0 });
  });
});

function put(number: number, extra: Partial<Extract<MetaRequest, { kind: 'commit-put' }>> = {}): MetaRequest {
  const common = { blob: blobId(number), epoch: 0, bytes: 3, sha256, acks: [], content };
  return { kind: 'commit-put', name: `f${number}`, requestId: `r${number}`, ...common, ...extra };
}

class Service {
  readonly log = new Log();
  readonly heard = new Set(['n1', 'n2', 'n3']);
  readonly machine: RequestMachine;

  constructor(settings: Parameters<typeof serviceConfig.resolve>[0] = {}) {
    this.log.join(3);
    this.machine = new RequestMachine({
      meta: this.log.meta,
      config: serviceConfig.resolve(settings),
      random: seededRandom(1),
      free: () => new Map(),
      hasHeartbeat: (server) => this.heard.has(server),
    });
    this.lead(true);
  }

  lead(leading: boolean): void {
    this.machine.step([{ type: 'leadership', leading, serving: true, leader: 'h:1' }], 0);
  }

  ask(...requests: readonly MetaRequest[]): readonly RequestEffect[] {
    const inputs = requests.map((request, ticket) => ({ type: 'request', ticket, request, wallMs: 5 }) as const);
    return this.machine.step(inputs, 0);
  }

  /** The reply to one request, with all that the log does for it. */
  reply(request: MetaRequest): MetaReply | undefined {
    for (let effects = this.ask(request); ;) {
      const [effect] = effects;
      if (effect?.type === 'barrier') {
        effects = this.machine.step([{ type: 'barrier', barrier: effect.barrier, failure: undefined }], 0);
      } else if (effect?.type === 'propose') {
        const answer = this.log.meta.apply(effect.bytes, ++this.log.index);
        effects = this.machine.step([{ type: 'proposed', entry: effect.entry, answer }], 0);
      } else return effect?.type === 'reply' ? effect.reply : undefined;
    }
  }
}

describe('the leader', () => {
  test('commits a small file with its content, and names the servers that will store it', () => {
    const service = new Service();
    const holders = expect.arrayContaining(['n1', 'n2', 'n3']) as string[];
    expect(service.reply(put(1))).toMatchObject({ kind: 'committed', version: 4, holders });
    expect(service.log.meta.state.inline.get(blobId(1))).toEqual(content);
  });

  test('wants the content at the servers first if one of them has not sent it a heartbeat yet', () => {
    const service = new Service();
    service.heard.delete('n2');
    expect(service.reply(put(1))).toMatchObject({ kind: 'stale-epoch', valid: [], view: { servers: [{}, {}, {}] } });
  });

  test('wants it there first, too, while the servers have much to store', () => {
    const service = new Service({ inlineBytesMax: 1_000 });
    expect([1, 2, 3].map((number) => service.reply(put(number))?.kind)).toEqual([
      'committed',
      'committed',
      'stale-epoch',
    ]);
  });

  test('puts no more content in an entry than fits', () => {
    const service = new Service({ entryBytesMax: 6, entriesInFlightMax: 2 });
    const entries = service.ask(put(1), put(2), put(3), put(4), put(5));
    const counts = entries.map((effect) => effect.type === 'propose' && decodeCommands(effect.bytes)?.length);
    expect(counts).toEqual([2, 2]);
  });

  test('refuses a condition that does not hold, but not the repetition of a put', () => {
    const service = new Service();
    service.reply(put(1));
    expect(service.reply(put(2, { name: 'f1', ifAbsent: true }))).toMatchObject({ kind: 'conflict', version: 4 });
    expect(service.reply(put(1, { ifAbsent: true }))).toMatchObject({ kind: 'committed', version: 4 }); // repeated
  });

  // Seed 1252 of the simulator.
  test('refuses a delayed duplicate of a refused put, although its condition holds by now', () => {
    const service = new Service();
    const refused = put(2, { name: 'f1', ifAbsent: true });
    service.reply(put(1));
    expect(service.reply(refused)).toMatchObject({ kind: 'conflict', version: 4 });

    service.reply({ kind: 'remove', name: 'f1', requestId: 'remove' });
    expect(service.reply(refused)).toMatchObject({ kind: 'conflict', version: 4 });
    expect(lookup(service.log.meta.state, { name: 'f1' })).toMatchObject({ kind: 'not-found' });
  });

  test('spends no tombstone on a refused put, so a long upload outlasts any number of them', () => {
    const service = new Service();
    service.reply(put(1));
    for (const [number, condition] of [{ ifAbsent: true }, { ifVersion: 3 }].entries()) {
      expect(service.reply(put(2 + number, { name: 'f1', ...condition }))).toMatchObject({ kind: 'conflict' });
    }
    expect(service.log.meta.state.tombstones.size).toBe(0);
    expect(service.log.meta.state.newest('f1')?.blob).toBe(blobId(1));
  });

  describe('of a full store', () => {
    const makeRoom = ({ log }: Service) => log.do({ kind: 'remove', name: 'f1', requestId: 'erase', erase: 0, at: 0 });
    const fullService = (limits: Parameters<DfsMeta['setLimits']>[0] = { filesMax: 1 }): Service => {
      const service = new Service();
      service.log.meta.setLimits({ ...service.log.meta.state.config, ...limits });
      service.reply(put(1));
      return service;
    };
    const execute = (service: Service, [effect]: readonly RequestEffect[]): readonly RequestEffect[] => {
      if (effect?.type === 'barrier') return service.machine.step([{ ...effect, failure: undefined }], 0);
      if (effect?.type !== 'propose') return expect.unreachable('nothing waits for the log');
      const answer = service.log.meta.apply(effect.bytes, ++service.log.index);
      return service.machine.step([{ type: 'proposed', entry: effect.entry, answer }], 0);
    };

    test.each([
      [{ filesMax: 1 }, 'it has 1 files (dfs.limits.filesMax)'],
      [{ quotaBytes: 5 }, 'its quota is 5 bytes (dfs.limits.quotaBytes)'],
    ])('spends no tombstone on a put that exceeds %o', (limits, message) => {
      const service = fullService(limits);
      expect(service.reply(put(2))).toMatchObject({ code: 'DFS_FULL', message });
      expect(service.log.meta.state.tombstones.size).toBe(0);
    });

    test.each([{ filesMax: 1 }, { quotaBytes: 5 }])('gives a larger put beyond %o no servers', (limits) => {
      const service = fullService(limits);
      const open = { kind: 'open-put', name: 'f2', requestId: 'r2', bytesHint: 3, avoid: [] } as const;
      expect(execute(service, service.ask(open))).toMatchObject([{ reply: { code: 'DFS_FULL' } }]);

      for (const other of [{ avoid: ['n1'] }, { requestId: 'r1' }, { name: 'f1', bytesHint: 2 }]) {
        expect(service.ask({ ...open, ...other })).toMatchObject([{ reply: { kind: 'placement' } }]);
      }

      const reading = service.ask(open);
      makeRoom(service);
      expect(execute(service, reading)).toMatchObject([{ reply: { kind: 'placement' } }]);
    });

    test('refuses a delayed duplicate when there is room, but not a new put with the same request id', () => {
      const service = fullService();
      service.reply(put(2));
      makeRoom(service);
      expect(service.reply(put(2))).toMatchObject({ code: 'DFS_FULL' });
      expect(service.reply(put(2, { blob: blobId(3) }))).toMatchObject({ kind: 'committed' });
    });

    test('does not propose a duplicate while the refusal is on its way to the log', () => {
      const service = fullService();
      const refusing = execute(service, service.ask(put(2)));
      makeRoom(service);
      expect(service.reply(put(2))).toMatchObject({ code: 'DFS_BUSY' });
      expect(execute(service, refusing)).toMatchObject([{ reply: { code: 'DFS_FULL' } }]);
    });

    test('reports an earlier attempt that the log has committed before the refusal', () => {
      const service = fullService();
      const refusing = execute(service, service.ask(put(2)));
      makeRoom(service);
      service.log.put('f2', 2, ['n1', 'n2'], { requestId: 'r2' });
      expect(execute(service, execute(service, refusing))).toMatchObject([{ reply: { kind: 'committed' } }]);
    });
  });

  test('does not refuse a put because its own replica is behind', () => {
    const service = new Service();
    expect(service.ask(put(2, { name: 'f1', ifVersion: 4 }))).toEqual([{ type: 'barrier', barrier: 1 }]);

    service.log.put('f1', 1, ['n1', 'n2']);
    const [effect] = service.machine.step([{ type: 'barrier', barrier: 1, failure: undefined }], 0);
    expect(effect?.type === 'propose' && decodeCommands(effect.bytes)).toMatchObject([{ kind: 'put', at: 5 }]);
  });

  test('is the only one to take content, and takes none that is too long', () => {
    const service = new Service();
    const long = new Uint8Array(inlineBytesMax + 1);
    expect(service.reply(put(1, { content: long, bytes: long.length }))).toMatchObject({ code: 'DFS_REQUEST_INVALID' });
    service.lead(false);
    expect(service.reply(put(1))).toEqual({ kind: 'not-leader', leader: 'h:1' });
  });
});

describe('a client', () => {
  const { defaults: config } = clientConfig;
  const servers = [1, 2, 3].map((number) => ({
    id: `n${number}`,
    incarnation: number,
    address: `h:${number}`,
    zone: '',
    freeBytes: 1e12,
    up: true,
  }));
  const view = { epoch: 5, servers };

  test('sends a small file in one request, and to the file servers if the leader wants that', () => {
    const common = { name: 'a', requestId: 'r', replicas: 3, replayable: true, reserveBytes: 0, config, view };
    const machine = new PutMachine({ ...common, random: seededRandom(1), inline: { content, sha256 } });
    const [asked] = machine.step([{ type: 'start' }], 0);
    expect(asked).toMatchObject({ type: 'request', request: { kind: 'commit-put', acks: [], bytes: 3, content } });
    const call = asked?.type === 'request' ? asked.call : 0;
    const effects = machine.step([{ type: 'reply', call, reply: { kind: 'stale-epoch', view, valid: [] } }], 1);
    expect(effects.filter(({ type }) => type === 'open-stream')).toHaveLength(3);
  });

  test('takes the content that came with the response, and asks for the servers if it was altered', () => {
    const manifest = { name: 'a', version: 7, blob: blobId(1), bytes: 3, sha256, holders: [], replicas: 3, at: 0 };
    const reply = { kind: 'found', manifest, holders: [], content } as const;
    const last = [true, false].map((isGood) => {
      const machine = new GetMachine({ name: 'a', isWhole: true, prefer: [], config, takesContent: true });
      const [asked] = machine.step([{ type: 'start' }], 0);
      const call = asked?.type === 'request' ? asked.call : 0;
      expect(machine.step([{ type: 'reply', call, reply }], 0).at(-1)).toMatchObject({ type: 'take', content });
      return machine.step([{ type: 'taken', isGood }], 0).at(-1);
    });
    const request = { kind: 'lookup', name: 'a' };
    expect(last).toEqual([{ type: 'closed' }, { type: 'request', call: expect.any(Number), request }]);
  });
});
