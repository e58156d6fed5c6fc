// One measured member in a process of its own, on UDP over loopback; forked by `gms-members.ts`, which tells it what to do.
import { systemClock, systemRandom, type NodeId } from '@grp/core';
import { createLinks, sealTransport } from '@grp/link';
import { openNetwork, sealStreams } from '@grp/transport-udp';
import { newKeyring } from '@grp/testkit/bench/encryption';
import { createGroup, createHeartbeatDetector, type Group } from '../src/index.ts';
import type { Responses, MemberPlan, Sending } from './gms-members.ts';

const timesKept = 4_096;
const latenciesMax = 50_000;

const plan = JSON.parse(process.argv[2] ?? '{}') as MemberPlan;
const sentAt = new Float64Array(timesKept);
let sending: Sending = { payloadBytes: 0, window: 0 };
let payload = new Uint8Array();
let numbers = new DataView(payload.buffer);
/** One in so many own messages is timed: looking at the clock costs as much as a message. */
let timedMask = 0;
let isSending = false;
let [sent, returned, faults, deliveries] = [0, 0, 0, 0];
let latencies: number[] = [];
let measured = { at: 0, deliveries: 0, cpu: process.cpuUsage() };
let watched = { lastAt: 0, gapMs: 0, deliveries: 0 };
const { group, seed } = await { group: openGroup, node: openNode, nats: openNats }[plan.kind]();

interface Opened {
  readonly group: Pick<Group, 'post' | 'view'> &
    Partial<Pick<Group, 'multicast'>> & {
      readonly delivered: Pick<Group['delivered'], 'sequence' | 'orderHash'>;
    };
  /** For later members. */
  readonly seed: string;
}

async function openGroup(): Promise<Opened> {
  const { name, delivery, seeds, hasKey = true } = plan;
  const network = await openNetwork({ bind: '127.0.0.1:0', connect: true });
  const keyring = newKeyring();
  const transport = hasKey ? sealTransport({ transport: network.transport, keyring }) : network.transport;
  const streams = hasKey ? sealStreams({ streams: network.streams, keyring }) : network.streams;
  const defer = setImmediate;
  const links = createLinks({ transport, streams, clock: systemClock(), random: systemRandom(), defer });
  const id = `${name}#${process.pid}` as NodeId;
  const detector = createHeartbeatDetector({ links, id });
  const opened = createGroup({ links: detector.links, detector, defer }, { id, name, delivery });
  await opened.join(seeds);
  opened.onBatch(
    (batch) => {
      batch.each((_, sender, bytes, start) => onMessage(sender === id, bytes, start));
      fill();
    },
    { isReadOnce: true },
  );
  return { group: opened, seed: links.self };
}

/** The part of `@grp/node` that is measured. The node is above this package, which therefore does not depend on it. */
interface NodePackage {
  readonly createNode: (options: object) => Promise<{
    readonly swim: { readonly self: { readonly address: string } };
    readonly gms: Group;
    start(): Promise<void>;
    ready(): Promise<void>;
  }>;
}

async function openNode(): Promise<Opened> {
  const { name, delivery, seeds } = plan;
  const { createNode } = (await import(new URL('../../node/src/index.ts', import.meta.url).href)) as NodePackage;
  const own = { name, bind: '127.0.0.1:0', http: '127.0.0.1:0', join: seeds, delivery };
  const node = await createNode({ roles: ['swim', 'gms'], keyring: newKeyring(), ...own });
  await node.start();
  await node.ready();
  const { gms } = node;
  gms.on('message', ({ sender, payload: bytes }) => {
    onMessage(sender === gms.self.id, bytes, 0);
    const now = performance.now();
    watched.gapMs = Math.max(watched.gapMs, now - watched.lastAt);
    watched.lastAt = now;
  });
  return { group: gms, seed: node.swim.self.address };
}

async function openNats(): Promise<Opened> {
  const { joinNatsGroup } = await import('@grp/testkit/bench/nats');
  const [seed = ''] = plan.seeds;
  let hash = 0;
  const publish = await joinNatsGroup(seed, plan.name, (isOwn, bytes) => {
    hash = (Math.imul(hash, 31) + (bytes[0] as number) + (bytes[4] as number)) | 0;
    onMessage(isOwn, bytes, 0);
    fill();
  });
  const group = {
    view: undefined,
    get delivered() {
      return { sequence: deliveries, orderHash: String(hash) };
    },
    post(bytes: Uint8Array): boolean {
      publish(bytes);
      return true;
    },
  };
  return { group, seed };
}

function onMessage(isOwn: boolean, bytes: Uint8Array, start: number): void {
  deliveries++;
  if (!isOwn) return;
  const number = returned++;
  const said =
    (bytes[start] as number) +
    (bytes[start + 1] as number) * 0x1_00 +
    (bytes[start + 2] as number) * 0x1_00_00 +
    (bytes[start + 3] as number) * 0x1_00_00_00;
  if (said !== number) faults++;
  if ((number & timedMask) !== 0 || latencies.length >= latenciesMax) return;
  latencies.push((performance.now() - (sentAt[number % timesKept] as number)) * 1_000);
}

function fill(): void {
  if (isSending && sending.awaitsReceipts !== true) while (sent - returned < sending.window && post());
}

/** Numbers and counts a message. This comes before sending it, because the leader may deliver it within the call. */
function nextPayload(): Uint8Array {
  numbers.setUint32(0, sent, true);
  if ((sent & timedMask) === 0) sentAt[sent % timesKept] = performance.now();
  sent++;
  return payload;
}

/** Makes one call of `multicast` after the other, until the turn ends. */
async function keepCalling(turn: Sending): Promise<void> {
  const isCurrent = (): boolean => isSending && sending === turn;
  while (isCurrent()) await group.multicast?.(nextPayload());
}

/** Sends the next number. False: a group without its majority for a moment takes nothing, and it is tried again. */
function post(): boolean {
  try {
    if (group.post(nextPayload())) return true;
  } catch {
    // as if the queue were full
  }
  sent--;
  return false;
}

/** Sends so many messages a second. */
function sendAtRate(perSecond: number): void {
  const startedAt = performance.now();
  const from = sent;
  const tick = setInterval(() => {
    if (!isSending) return clearInterval(tick);
    const due = Math.floor(((performance.now() - startedAt) * perSecond) / 1_000);
    // Not all at once after a standstill: a hundred a millisecond catch up, too.
    for (let burst = 0; burst < 100 && sent - from < due; burst++) if (!post()) break;
  }, 1);
}

const orders: Readonly<Record<string, (given: Sending) => Responses[keyof Responses] | void>> = {
  go(given) {
    sending = given;
    payload = new Uint8Array(sending.payloadBytes).fill(plan.name.charCodeAt(plan.name.length - 1));
    numbers = new DataView(payload.buffer);
    timedMask = sending.window === 1 ? 0 : 15;
    isSending = true;
    if (sending.awaitsReceipts === true) for (let call = 0; call < given.window; call++) void keepCalling(given);
    else if (sending.rate === undefined) fill();
    else sendAtRate(sending.rate);
  },
  stop: () => void (isSending = false),
  measure() {
    latencies = [];
    measured = { at: performance.now(), deliveries, cpu: process.cpuUsage() };
  },
  figures() {
    const { user, system } = process.cpuUsage(measured.cpu);
    const seconds = (performance.now() - measured.at) / 1_000;
    return { deliveries: deliveries - measured.deliveries, seconds, cpuSeconds: (user + system) / 1e6, latencies };
  },
  mark: () => ({ ...group.delivered, leader: group.view?.members[0]?.name ?? '', sent, returned, faults }),
  watch: () => void (watched = { lastAt: performance.now(), gapMs: 0, deliveries }),
  gap: () => ({
    gapMs: Math.max(watched.gapMs, performance.now() - watched.lastAt),
    members: group.view?.members.length ?? 0,
    deliveries: deliveries - watched.deliveries,
  }),
  end: () => process.exit(0),
};
process.on('message', ({ type, ...given }: Sending & { readonly type: string }) => {
  const response = orders[type]?.(given);
  if (response !== undefined) process.send?.({ type, ...response });
});
process.on('disconnect', () => process.exit(0));
process.send?.({ type: 'ready', seed });
