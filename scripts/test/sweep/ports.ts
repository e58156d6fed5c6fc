// Valid calls of the ports for datagrams and streams, and of what wraps them.
import type { ByteStream, Streams, Transport } from '../../../packages/core/src/index.ts';
import { sealTransport } from '../../../packages/link/src/index.ts';
import * as udp from '../../../packages/transport-udp/src/index.ts';
import { keyring, network } from './groups.ts';
import { bind, bytes, nothing, opaque, part, subject, without, type Scene, type Subject } from './subject.ts';

type Open<Port> = (scene: Scene) => Promise<Port>;

/** The peer is a port of the same kind. */
function asTransport(open: Open<Transport>): Partial<Subject<Transport, Transport>> {
  return {
    start: (_, scene) => open(scene),
    async works(own, peer) {
      const { promise, resolve } = Promise.withResolvers<unknown>();
      const cancel = peer.onReceive(resolve);
      peer.send(own.self, bytes);
      own.send(peer.self, bytes);
      await promise.finally(cancel);
    },
    methods: { send: (_, peer) => [peer.self, bytes], onReceive: [nothing], onRefused: [nothing], close: [] },
  };
}

/** It responds to each stream with some bytes, and ends it. */
async function responding(open: Open<Streams>, scene: Scene): Promise<Streams> {
  const peer = await open(scene);
  peer.onAccept((stream) => {
    stream.write(bytes);
    stream.end();
    return {};
  });
  return peer;
}

function respondFrom(own: Streams, to: Streams['self']): Promise<void> {
  return new Promise((resolve, reject) => {
    const stream = own.dial(to, {
      onData() {
        resolve();
        stream.abort();
      },
      onClose: (reason) => reject(new Error(`The stream has ended without an answer: ${reason}.`)),
    });
  });
}

function asStreams(open: Open<Streams>, more = {}): Partial<Subject<Streams, Streams>> {
  return {
    start: (_, scene) => responding(open, scene),
    async works(own, peer) {
      // For the listener of `onAccept`.
      const incoming = peer.dial(own.self, {});
      await respondFrom(own, peer.self).finally(() => incoming.abort());
    },
    methods: {
      dial: (_, peer) => [peer.self, { onOpen: nothing, onData: nothing, onEnd: nothing }, {}],
      onAccept: [nothing],
      close: [],
      ...more,
    },
    lenient: { 'dial 1': 'The handlers are an object of the program.' },
  };
}

const datagrams: Open<Transport> = async (scene) => (await network(scene)).transport;
const tcp: Open<Streams> = async (scene) => (await network(scene)).streams;
const faulty = async (scene: Scene) => udp.injectFaults(scene.own(await udp.openNetwork({ bind })));
const faultyDatagrams: Open<Transport> = async (scene) => (await faulty(scene)).transport;
const faultyTcp: Open<Streams> = async (scene) => (await faulty(scene)).streams;
const sealingDatagrams = async (scene: Scene) => ({ transport: await datagrams(scene), keyring: keyring() });
const sealing = async (scene: Scene) => ({ streams: await tcp(scene), keyring: keyring() });
const sealed: Open<Streams> = async (scene) => scene.own(udp.sealStreams(await sealing(scene)));

/** A stream whose peer reads all of it. */
function byteStream(name: string, open: Open<Streams>): Subject {
  async function dial(scene: Scene): Promise<ByteStream> {
    const [own, peer] = [await open(scene), await open(scene)];
    peer.onAccept(() => ({ onData: nothing }));
    const { promise, resolve } = Promise.withResolvers<void>();
    const stream = own.dial(peer.self, { onOpen: resolve });
    await promise;
    // A program has only the methods of the port.
    return {
      peer: stream.peer,
      write: (given) => stream.write(given),
      pause: () => stream.pause(),
      resume: () => stream.resume(),
      end: () => stream.end(),
      abort: () => stream.abort(),
    };
  }
  return part(name, dial, {
    works: (stream) => stream.write(bytes),
    methods: { write: [bytes], ...without('pause', 'resume', 'end', 'abort') },
  });
}

export const portSubjects: readonly Subject[] = [
  part('the transport of a network', datagrams, asTransport(datagrams)),
  part('the streams of a network', tcp, asStreams(tcp)),
  subject({
    entry: udp.sealStreams,
    args: async (scene) => [await sealing(scene)],
    ...asStreams(sealed),
  }),
  subject({
    entry: sealTransport,
    args: async (scene) => [await sealingDatagrams(scene)],
    ...asTransport(async (scene) => sealTransport(await sealingDatagrams(scene))),
  }),
  {
    entry: udp.injectFaults,
    args: async (scene) => [opaque(scene.own(await udp.openNetwork({ bind }))), {}],
    methods: without('close'),
  },
  part('the transport with faults', faultyDatagrams, asTransport(faultyDatagrams)),
  part('the streams with faults', faultyTcp, asStreams(faultyTcp, { updateStalls: 'Only `faults` calls it.' })),
  part('Faults', async (scene) => (await faulty(scene)).faults, {
    methods: { set: [{ loss: 0 }], block: [['127.0.0.1:1']], ...without('get', 'unblock') },
  }),
  byteStream('a stream of a network', tcp),
  byteStream('a stream with faults', faultyTcp),
  byteStream('a sealed stream', sealed),
];
