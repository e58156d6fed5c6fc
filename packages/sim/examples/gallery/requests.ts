// Classic mistakes of clients and servers. Each scenario runs with its mistake, or with `isFixed` without it.
import type { Address } from '@grp/core';
import {
  chaos,
  createWorld,
  OperationHistory,
  TypedMessages,
  type FaultKind,
  type Host,
  type SeedOutcome,
  type TypedTransport,
} from '@grp/sim';
import { checkLinearizability, registerModel, type SequentialModel } from '@grp/sim/checkers';

interface Message {
  readonly id: number;
  readonly type: 'get' | 'put' | 'add' | 'copy' | 'response';
  readonly value: number;
}

type Ask = (to: Address, type: Message['type'], value?: number) => Promise<number>;
type Recorder = (f: string, value: number, request: () => Promise<number>) => Promise<void>;

interface Store {
  readonly clients: readonly string[];
  readonly faults: readonly FaultKind[];
  readonly forgetsRequests?: boolean;
  readonly ignoresIds?: boolean;
  /** One turn of a client. */
  readonly work: (ask: Ask, record: Recorder, turn: number) => Promise<void>;
}

const primary = '10.0.0.1:1' as Address;
const backup = '10.0.0.2:1' as Address;

/** A client reads from a backup that has not got its write yet. */
export function staleRead(seed: number, isFixed: boolean): Promise<SeedOutcome> {
  return runStore(seed, {
    clients: ['ann'],
    faults: [],
    async work(ask, record, turn) {
      await record('write', turn, () => ask(primary, 'put', turn));
      await record('read', 0, () => ask(isFixed ? primary : backup, 'get'));
    },
  });
}

/** Two clients read the same value, and both write it back plus one. */
export function lostUpdate(seed: number, isFixed: boolean): Promise<SeedOutcome> {
  const increment = async (ask: Ask): Promise<number> => {
    if (isFixed) return ask(primary, 'add', 1);
    return ask(primary, 'put', (await ask(primary, 'get')) + 1);
  };
  return runStore(seed, {
    clients: ['ann', 'bob'],
    faults: ['delay'],
    work: (ask, record) => record('add', 1, () => increment(ask)),
  });
}

/** A response is lost, and the server executes the repeated request again. */
export function retryAppliedTwice(seed: number, isFixed: boolean): Promise<SeedOutcome> {
  return runStore(seed, { clients: ['ann'], faults: ['loss'], forgetsRequests: !isFixed, work: addOne });
}

/** A client takes a late response to its last request for the response to the present one. */
export function lateResponse(seed: number, isFixed: boolean): Promise<SeedOutcome> {
  return runStore(seed, { clients: ['ann'], faults: ['delay', 'duplication'], ignoresIds: !isFixed, work: addOne });
}

function addOne(ask: Ask, record: Recorder): Promise<void> {
  return record('add', 1, () => ask(primary, 'add', 1));
}

/** Keeps one number. The backup gets each new value 5 ms later. */
function serve({ clock }: Host, port: TypedTransport<Message>, { forgetsRequests = false }: Store): void {
  const responses = new Map<string, number>();
  let value = 0;
  port.onReceive((from, request) => {
    const { id, type } = request;
    if (type === 'copy') {
      value = request.value;
      return;
    }
    const known = responses.get(`${from} ${id}`);
    if (known !== undefined) return port.send(from, { id, type: 'response', value: known });

    if (type === 'put') value = request.value;
    if (type === 'add') value += request.value;
    if (type !== 'get') clock.wakeAt(clock.now() + 5, () => port.send(backup, { id, type: 'copy', value }));
    if (!forgetsRequests) responses.set(`${from} ${id}`, value);
    port.send(from, { id, type: 'response', value });
  });
}

/** Repeats each request until it gets a response. */
function connect({ clock }: Host, port: TypedTransport<Message>, { ignoresIds = false }: Store): Ask {
  let lastId = 0;
  return (to, type, value = 0) =>
    new Promise((resolve) => {
      const id = ++lastId;
      let isAnswered = false;
      port.onReceive((_from, response) => {
        if (response.id !== id && !ignoresIds) return;
        isAnswered = true;
        resolve(response.value);
      });
      const send = (): void => {
        if (isAnswered) return;
        port.send(to, { id, type, value });
        clock.wakeAt(clock.now() + 50, send);
      };
      send();
    });
}

/** A register with `add`, which returns the sum. */
const counterModel: SequentialModel<number, number> = {
  initial: 0,
  keyOf: String,
  step(state, operation) {
    if (operation.f !== 'add') return registerModel.step(state, operation) as number | undefined;
    const sum = state + (operation.value ?? 0);
    return operation.type !== 'ok' || operation.out === sum ? sum : undefined;
  },
};

async function runStore(seed: number, store: Store): Promise<SeedOutcome> {
  const messages = new TypedMessages<Message>();
  const world = createWorld({
    seed,
    nodes: ['primary', 'backup'],
    start: (host) => serve(host, messages.over(host.transport(1)), store),
  });
  const history = new OperationHistory<number>(() => world.now);
  chaos(world, { kinds: store.faults });

  let doneCount = 0;
  for (const process of store.clients) {
    world.addNode(process, async (host) => {
      const ask = connect(host, messages.over(host.transport(1)), store);
      const record: Recorder = async (f, value, request) => {
        const operation = history.begin({ process, f, key: 'x', value });
        operation.ok(await request());
      };
      for (let turn = 1; turn <= 5; turn++) {
        await store.work(ask, record, turn);
        await new Promise<void>((resolve) => void host.clock.wakeAt(host.clock.now() + 10, resolve));
      }
      doneCount++;
    });
  }
  await world.runUntil(() => doneCount === store.clients.length);
  return { traceHash: world.traceHash(), violations: checkLinearizability(history.all(), counterModel).violations };
}
