import { Events, jsonCodec, type NodeId, type Transport } from '@grp/core';
import { createGroup, valueState, type FailureDetector } from '@grp/gms/portable';
import { createLinks } from '@grp/link';
import { levelPort, type LevelMember, type MemberEnvironment } from './member.ts';
import { changed, freshWorker, type ColourChange, type WorkerState } from './messages.ts';
import type { Described } from '../../trace/tap.ts';

/** A worker as JSON. */
interface SavedWorker extends Omit<WorkerState, 'bySender'> {
  readonly bySender: readonly (readonly [string, number])[];
}

/**
 * The real protocol as a level: `@grp/gms` over `@grp/link`, as in a node. Only the failure detector is that of the
 * plan, as for the other levels.
 */
export function realMember(environment: MemberEnvironment): LevelMember {
  const { host, founders, delivery, addressOf, tap, tell, sent, isAlive } = environment;
  const { name, clock, random, logger } = host;
  const suspects = new Events<NodeId>();
  const trusts = new Events<NodeId>();
  let worker = freshWorker;
  const recorded = tap.datagrams(name, host.transport(levelPort), describePacket);
  const transport: Transport = {
    ...recorded,
    send(to, payload) {
      if (!isAlive()) return;
      recorded.send(to, payload);
      if (member.isLeader) sent();
    },
  };
  const detector: FailureDetector = {
    onSuspect: (listener) => suspects.on(listener),
    onTrust: (listener) => trusts.on(listener),
    hint() {},
  };
  // Each change is one message, so the count is the sequence.
  const state = valueState<SavedWorker>({
    capture: () => ({ ...worker, bySender: [...worker.bySender] }),
    restore(saved) {
      worker = { ...saved, bySender: new Map(saved.bySender) };
      tell({ type: 'state', view: group.view?.id ?? 0, sequence: worker.count, worker });
    },
  });
  const links = createLinks({ transport, clock, random, logger });
  const defer = (callback: () => void): void => void clock.wakeAt(clock.now(), callback);
  const group = createGroup({ links, detector, clock, random, logger, defer }, { name, id: name, delivery, state });
  group.on('view', ({ view }) => {
    const members = view.members.map((other) => other.name);
    tell({ type: 'install', view: { id: view.id, members, leader: members[0] as string } });
  });
  group.on('excluded', () => tell({ type: 'exclude' }));
  group.on('message', ({ payload, sequence, view }) => {
    const message = jsonCodec.decode(payload) as ColourChange; // only this file sends
    worker = changed(worker, message);
    tell({ type: 'deliver', message, view, sequence, worker });
  });
  // If it cannot join, the checker of liveness reports this.
  const join = (contact?: string): void =>
    void group.join(contact === undefined ? [] : [addressOf(contact)]).catch(() => {});
  const member: LevelMember = {
    get isLeader() {
      return group.view?.members[0]?.name === name;
    },
    get isMember() {
      return group.status === 'joined' || group.status === 'blocked';
    },
    multicast(message) {
      tell({ type: 'send', message });
      group.post(jsonCodec.encode(message));
    },
    join,
    suspect: (other) => suspects.emit(other as NodeId),
    trust: (other) => trusts.emit(other as NodeId),
  };
  if (founders.includes(name)) join(name === founders[0] ? undefined : founders[0]);
  return member;
}

// The numbers of the wire formats: PROTOCOL.md of link (§ packets) and of gms (§ frames).
const packetNames: Readonly<Record<number, string>> = { 0x20: 'ack', 0x30: 'hello', 0x40: 'welcome', 0x50: 'reset' };
const dataPacket = 0x10;
const firstFrameAt = 22;
const frameKinds: Readonly<Record<number, string>> = {
  0x21: 'request',
  0x22: 'message',
  0x23: 'ack',
  0x24: 'ack',
  0x25: 'control',
};

/** Describes a datagram of the real group: by the ids of its changes, or else by its kind. */
function describePacket(bytes: Uint8Array): Described {
  const type = (bytes[1] ?? 0) & 0xf0;
  if (type !== dataPacket) return named(packetNames[type] ?? 'packet');
  const kind = frameKinds[bytes[firstFrameAt] ?? 0] ?? 'packet';
  // The changes of the lab are JSON, so that their ids can be read wherever they stand.
  const ids = new TextDecoder().decode(bytes).matchAll(/"id":"(n\d{1,3}-\d{1,6})"/g);
  const label = [...ids].map(([, id]) => (kind === 'request' ? `?${id}` : id)).join(' ');
  return label === '' ? named(kind) : { label, kind };
}

function named(kind: string): Described {
  return { label: kind, kind };
}
