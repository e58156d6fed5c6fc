// The driver around the protocol: listeners, closing, timers, sealing; in virtual time.
import { Keyring, type Address, type Aead } from '@grp/core';
import { createWorld, type World } from '@grp/sim';
import { createLinks, sealTransport, type Links } from '@grp/link';
import { isLong } from '@grp/testkit/long';
import { describe, expect, test } from 'vitest';
import { ackBytes, packetTypes } from '../src/wire.ts';
import { bytesOf, linkNode, port, type LinkNode, type LinkNodeOptions } from './world.ts';

function world(options: LinkNodeOptions = {}, network = {}): World<LinkNode> {
  return createWorld({ seed: 1, nodes: ['a', 'b'], start: linkNode(options), network, trace: { recordMax: 1_000 } });
}

const to = (w: World<LinkNode>, name: string): Address => w.address(name, port);

describe('listeners', () => {
  test('that throw are logged, and the messages after it are delivered', async () => {
    const w = world();
    const heard: string[] = [];
    w.node('b').links.onReceive((_, message) => {
      heard.push(new TextDecoder().decode(message));
      if (heard.length === 1) throw new Error('my own mistake');
    });
    for (const text of ['one', 'two', 'three']) w.node('a').links.send(to(w, 'b'), bytesOf(text));
    await w.run(100);
    expect(heard).toEqual(['one', 'two', 'three']);
    const logged = w.trace().events.filter((event) => event['text'] === 'link.listener-failed');
    expect(logged).toMatchObject([{ reason: 'my own mistake' }]);
  });

  test('may send, forget and close in the middle of a delivery', async () => {
    const w = world();
    const { links } = w.node('b');
    let count = 0;
    links.onReceive((from, message) => {
      count++;
      links.send(from, message);
      if (count === 2) links.forget(from);
      if (count === 3) void links.close();
    });
    for (const text of ['1', '2', '3', '4']) w.node('a').links.send(to(w, 'b'), bytesOf(text));
    await w.run(1_000);
    expect(count).toBe(3);
  });

  test('stop when they are cancelled', async () => {
    const w = world();
    const { links } = w.node('a');
    let count = 0;
    const hear = (): void => void count++;
    const cancels = [links.onReset(hear), links.onWritable(hear), links.onTrouble(hear)];
    for (const cancel of cancels) cancel();
    w.network.partition(['a'], ['b']);
    while (links.send(to(w, 'b'), new Uint8Array(10_000)));
    await w.run(2_000);
    expect(count).toBe(0);
    expect(w.node('a').log.filter((line) => line.endsWith('silent')).length).toBeGreaterThan(0);
  });
});

describe('closing', () => {
  test('brings out what is queued, and the peer hears that it is over', async () => {
    const w = world({}, { loss: 0.2 });
    const { links } = w.node('a');
    for (let index = 0; index < 100; index++) links.send(to(w, 'b'), bytesOf(`${index} ${'x'.repeat(300)}`));
    let isClosed = false;
    void links.close().then(() => (isClosed = true));
    expect(links.send(to(w, 'b'), bytesOf('late'))).toBe(false);
    await w.runUntil(() => isClosed, { withinMs: 1_000 });
    await w.run(50);
    const { log } = w.node('b');
    expect(log.filter((line) => !line.endsWith('reset'))).toHaveLength(100);
  });

  test('is over in time when nobody responds', async () => {
    const w = world();
    w.network.partition(['a'], ['b']);
    w.node('a').links.send(to(w, 'b'), bytesOf('x'));
    let isClosed = false;
    void w
      .node('a')
      .links.close()
      .then(() => (isClosed = true));
    expect(await w.runUntil(() => isClosed, { withinMs: 1_000 })).toBeGreaterThan(400);
  });
});

test('a message that waits for the end of the turn can be sent now', () => {
  const w = world();
  const { links } = w.node('a');
  const before = w.counts().send;
  links.send(to(w, 'b'), bytesOf('x'));
  expect(w.counts().send).toBe(before);
  links.flush();
  expect(w.counts().send).toBe(before + 1);
});

test.runIf(isLong)('16 MiB arrive at 10 % loss, and the memory is given back', async () => {
  const w = world({}, { loss: 0.1 });
  const message = Uint8Array.from({ length: 16_777_216 }, (_, index) => index * 7 + (index >> 9));
  const heard: Uint8Array[] = [];
  w.node('b').links.onReceive((_, arrived) => heard.push(arrived));
  expect(w.node('a').links.send(to(w, 'b'), message)).toBe(true);
  await w.runUntil(() => heard.length > 0, { withinMs: 60_000 });
  expect(Buffer.compare(heard[0] as Uint8Array, message)).toBe(0);
  await w.run(1_000);
  expect(w.node('a').links.stats().peers[0]?.queuedBytes).toBe(0);
});

test('an idle link has no timers', async () => {
  const w = world();
  w.node('a').links.send(to(w, 'b'), bytesOf('x'));
  await w.run(2_000);
  const before = w.counts().timer;
  await w.run(60_000);
  expect(w.counts().timer - before).toBe(0);
});

describe('sealed', () => {
  // An Aead for tests: a keyed sum, so that what was altered or sealed with another key does not open.
  const sum = (key: Uint8Array, nonce: Uint8Array, text: Uint8Array, additional: Uint8Array): number =>
    [...key, ...nonce, ...text, ...additional].reduce((a, b) => (Math.imul(a, 31) + b) | 0, 7);
  const aead: Aead = {
    seal(key, nonce, plaintext, additional) {
      const sealed = new Uint8Array(plaintext.length + 16);
      sealed.set(plaintext);
      new DataView(sealed.buffer).setInt32(plaintext.length, sum(key, nonce, plaintext, additional));
      return sealed;
    },
    open(key, nonce, sealed, additional) {
      const text = sealed.slice(0, -16);
      const tag = new DataView(sealed.buffer, sealed.byteOffset + text.length).getInt32(0);
      return tag === sum(key, nonce, text, additional) ? text : undefined;
    },
  };

  function sealedWorld(keys: Record<string, number>, corruption = 0) {
    const refused: string[] = [];
    const w = createWorld<{ links: Links; heard: string[] }>({
      seed: 3,
      nodes: Object.keys(keys),
      network: { corruption, duplication: 0.3 },
      start: (host) => {
        const { clock, random } = host;
        const key = new Uint8Array(32).fill(keys[host.name] as number);
        const keyring = new Keyring({ aead, random: random.fork('keys'), keys: [key] });
        const transport = sealTransport({
          transport: host.transport(port),
          keyring,
          onUnopened: () => refused.push(host.name),
        });
        const links = createLinks({ transport, clock, random: random.fork('link') });
        const heard: string[] = [];
        links.onReceive((_, message) => heard.push(new TextDecoder().decode(message)));
        return { links, heard };
      },
    });
    return { w, refused };
  }

  test('links carry everything once, and flipped bits are losses', async () => {
    const { w, refused } = sealedWorld({ a: 1, b: 1 }, 0.1);
    const { links } = w.node('a');
    expect(links.frameBytes).toBe(1_400 - 28 - 22);
    const sent = Array.from({ length: 300 }, (_, index) => `${index}`);
    for (const text of sent) {
      links.send(w.address('b', port), bytesOf(text));
      await w.run(1);
    }
    await w.run(5_000);
    expect(w.node('b').heard).toEqual(sent);
    expect(refused.length).toBeGreaterThan(5);
  });

  test('links with another key hear nothing', async () => {
    const { w, refused } = sealedWorld({ a: 1, b: 2 });
    w.node('a').links.send(w.address('b', port), bytesOf('x'));
    await w.run(1_000);
    expect(w.node('b').heard).toEqual([]);
    expect(refused.length).toBeGreaterThan(1);
  });
});

test('a slow line that is full in both directions carries each byte about once', () => {
  const w = createWorld({ seed: 1, nodes: ['a', 'b'], network: { bandwidth: 125_000, delay: 10 }, start: linkNode() });
  const [a, b] = [w.node('a'), w.node('b')];
  // The short messages measure the round trip of the idle line.
  for (const bytes of [1, 1, 1, 1_000_000]) {
    a.links.send(b.links.self, new Uint8Array(bytes));
    b.links.send(a.links.self, new Uint8Array(bytes));
    w.runFor(300);
  }
  w.runFor(10_000); // the line needs 8 s
  expect([a.received.length, b.received.length]).toEqual([4, 4]);
});

test.each(['ack', 'reset'] as const)(
  'a process that closes at its first message does not get it again, even without its last %s',
  async (lost) => {
    const w = world();
    const { host } = w.node('b');
    const heard: number[] = [];
    w.node('a').links.send(w.address('b', 7_000), bytesOf('restart'));
    for (const start of [1, 2]) {
      const transport = host.transport(7_000);
      const send: typeof transport.send = (peer, packet) => {
        if (start > 1 || ((packet[1] as number) & 0xf0) !== packetTypes[lost]) transport.send(peer, packet);
      };
      const links = createLinks({ transport: { ...transport, send }, clock: host.clock, random: host.random });
      links.onReceive(() => {
        heard.push(start);
        void links.close();
      });
      await w.run(5_000);
    }
    expect(heard).toEqual([1]);
  },
);

describe('behind a NAT', () => {
  /** `a` reaches `b` through one of two ports. Only those in `open` forward the responses. */
  function behindNat() {
    const w = createWorld({ seed: 1, nodes: ['a', 'b', 'nat'], start: linkNode() });
    const { host } = w.node('nat');
    const inside = host.transport(7_000);
    const outside = [host.transport(7_001), host.transport(7_002)];
    const nat = { source: 0, open: [0], droppedSizes: [] as number[] };
    inside.onReceive((_, bytes) => outside[nat.source]?.send(to(w, 'b'), bytes));
    for (const [index, one] of outside.entries()) {
      one.onReceive((_, bytes) => {
        if (nat.open.includes(index)) inside.send(to(w, 'a'), bytes);
        else nat.droppedSizes.push(bytes.length);
      });
    }
    const say = (name: string, text: string): void => {
      w.node(name).links.send(name === 'a' ? inside.self : w.address('nat', 7_001), bytesOf(text));
      w.runFor(3_000);
    };
    say('a', 'one');
    return { nat, say, heard: (name: string) => w.node(name).received.map(({ text }) => text) };
  }

  test('a session follows a new port, and returns if only the first one still works', () => {
    const { nat, say, heard } = behindNat();
    Object.assign(nat, { source: 1, open: [1] });
    say('a', 'two');
    say('b', 'three');
    expect([...heard('b'), ...heard('a')]).toEqual(['one', 'two', 'three']);

    Object.assign(nat, { source: 0, open: [0] });
    say('b', 'four');
    expect(heard('a')).toEqual(['three', 'four']);
  });

  test('a port that does not return the challenge gets nothing else', () => {
    const { nat, say, heard } = behindNat();
    nat.source = 1;
    say('a', 'two');
    say('b', 'three');
    expect(heard('a')).toEqual(['three']);
    expect(new Set(nat.droppedSizes)).toEqual(new Set([ackBytes]));
  });
});
