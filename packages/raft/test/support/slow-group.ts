// Three whole servers and a client on the simulator's streams, with default settings and messages of their real size.
import type { ByteStream, StreamHandlers, Streams } from '@grp/core';
import { createWorld, type Host } from '@grp/sim';
import { openLog } from '@grp/storage';
import { createRaft, RaftClient, RaftNetwork, type Raft } from '../../src/index.ts';

export const megabit = 125_000;
const names = ['a', 'b', 'c'];
const port = 7_950;

interface Wire {
  bytes: number;
  /** Long messages are delivered in records of 16 KiB, as with encryption. */
  hasRecords: boolean;
}

/**
 * `stateBytes` is the size of a snapshot, and of the response to a query. `wire` counts what is written to streams. With
 * `isSplit`, servers receive everything in two parts.
 */
export async function slowGroup({ seed = 1, stateBytes = 10, isSplit = false, config = {} } = {}) {
  const world = createWorld<Host>({ seed, nodes: [...names, 'client'], start: (host) => host });
  const addresses = Object.fromEntries(names.map((name) => [name, world.address(name, port)]));
  const wire: Wire = { bytes: 0, hasRecords: false };
  const portsOf = (name: string) => {
    const { streams, clock } = world.host(name);
    return { streams: counted(streams(port), wire, isSplit), clock };
  };

  const servers = new Map<string, Raft>();
  const started = names.map(async (id) => {
    const { disk, clock, logger, random } = world.host(id);
    const state = (): Uint8Array => new Uint8Array(stateBytes);
    const stateMachine = { apply: () => new Uint8Array(1), query: state, snapshot: state, restore() {} };
    const raft = createRaft(
      {
        log: await openLog({ disk, clock }),
        network: new RaftNetwork({ ...portsOf(id), logger }),
        clock,
        random,
        logger,
      },
      {
        id,
        stateMachine,
        clients: true,
        config: { trailingEntries: 0, ...config },
        bootstrap: { voters: names, addresses },
      },
    );
    servers.set(id, raft);
    await raft.start();
  });
  await Promise.all([world.run(1_000), ...started]);

  const { random, logger } = world.host('client');
  const client = new RaftClient(
    { ...portsOf('client'), random },
    { servers: Object.values(addresses), logger, timeoutMs: 30_000 },
  );
  const server = (name: string): Raft => servers.get(name) as Raft;
  const all = (field: 'term' | 'commitIndex'): number[] => names.map((name) => server(name).status()[field]);

  /** `done`, or the error. */
  async function outcome(call: Promise<unknown>): Promise<unknown> {
    let result: unknown;
    call.then(
      () => (result = 'done'),
      (error: unknown) => (result = error),
    );
    await world.runUntil(() => result !== undefined, { withinMs: 60_000, everyMs: 20 });
    return result;
  }

  await outcome(client.propose(new Uint8Array(1)));
  wire.bytes = 0;
  const term = (): number => Math.max(...all('term'));
  const lag = (): number => Math.max(...all('commitIndex')) - Math.min(...all('commitIndex'));
  return { world, wire, client, server, outcome, term, lag };
}

function counted(streams: Streams, wire: Wire, isSplit: boolean): Streams {
  const count = (stream: ByteStream): ByteStream => {
    const write = stream.write.bind(stream);
    return Object.assign(stream, { write: (bytes: Uint8Array) => ((wire.bytes += bytes.length), write(bytes)) });
  };
  return {
    self: streams.self,
    dial: (to, handlers, options) => count(streams.dial(to, inRecords(handlers, wire), options)),
    onAccept: (accept) =>
      streams.onAccept((stream) => {
        const handlers = accept(count(stream));
        return handlers && (isSplit ? split(handlers) : inRecords(handlers, wire));
      }),
    close: () => streams.close(),
  };
}

function split(handlers: StreamHandlers): StreamHandlers {
  const onData = (bytes: Uint8Array): void => {
    if (bytes.length > 1) handlers.onData?.(bytes.slice(0, -1));
    handlers.onData?.(bytes.slice(-1));
  };
  return { ...handlers, onData };
}

/** A short packet ends its record. */
function inRecords(handlers: StreamHandlers, wire: Wire): StreamHandlers {
  const parts: Uint8Array[] = [];
  const onData = (bytes: Uint8Array): void => {
    parts.push(bytes);
    if (wire.hasRecords && bytes.length >= 500 && Buffer.concat(parts).length < 16_384) {
      handlers.onPartialRecord?.(bytes.length);
    } else for (const part of parts.splice(0)) handlers.onData?.(part);
  };
  return { ...handlers, onData };
}
