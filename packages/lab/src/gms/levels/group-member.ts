// The level `full`, which runs the production protocol (`@grp/gms` over `@grp/link`) behind the same `LevelMember`
// interface as the textbook protocols gms1 to gms4. A lesson can thus run the same plan under both and compare them.
//
// Only the failure detector is replaced. There are no heartbeats: as on the other levels, the run tells each member
// whom to suspect.
import { GrpError, jsonCodec, type NodeId, type Transport } from '@grp/core';
import { Events } from '@grp/core/internal';
import { createGroup, valueState, type FailureDetector } from '@grp/gms/internal';
import { createLinks } from '@grp/link/internal';
import { levelPort, type LevelMember, type MemberEnvironment } from './member.ts';
import { changed, freshWorker, type ColourChange, type WorkerState } from './messages.ts';
import type { Described } from '../../trace/tap.ts';

/** A worker's state in a form that JSON can carry, for state transfer. */
interface SavedWorker extends Omit<WorkerState, 'bySender'> {
  readonly bySender: readonly (readonly [string, number])[];
}

/** Starts one member of the level `full`. The first founder creates the group, and the other founders join it. */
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
      // The datagrams of a multicast are not singled out here, so the plan may crash a leader after any datagram.
      if (member.isLeader) sent();
    },
  };
  const detector: FailureDetector = {
    onSuspect: (listener) => suspects.on(listener),
    onTrust: (listener) => trusts.on(listener),
    hint() {},
  };
  // Each message carries exactly one change, so the worker's count equals the sequence number of its last message.
  const state = valueState<SavedWorker>({
    capture: () => ({ ...worker, bySender: [...worker.bySender] }),
    restore(saved) {
      worker = { ...saved, bySender: new Map(saved.bySender) };
      tell({ type: 'state', view: group.view?.id ?? 0, sequence: worker.count, worker });
    },
  });
  const links = createLinks({ transport, clock, random, logger });
  const defer = (callback: () => void): void => void clock.wakeAt(clock.now(), callback);
  const ports = { links, detector, clock, random, logger, defer, isAddressNew: true };
  const group = createGroup(ports, { name, id: name, delivery, state });
  group.on('view', ({ view }) => {
    const members = view.members.map((other) => other.name);
    tell({ type: 'install', view: { id: view.id, members, leader: members[0] as string } });
  });
  group.on('excluded', () => tell({ type: 'exclude' }));
  group.on('message', ({ payload, sequence, view }) => {
    const message = jsonCodec.decode(payload) as ColourChange; // Only `multicast` below sends messages.
    worker = changed(worker, message);
    tell({ type: 'deliver', message, view, sequence, worker });
  });
  // A failed join can be ignored here, because the liveness checker reports a member that never joins.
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
      try {
        group.post(jsonCodec.encode(message));
      } catch (cause) {
        if (!(cause instanceof GrpError) || cause.code !== 'GMS_NO_QUORUM') throw cause;
        // The group makes no promise about a message that it has refused, so the checkers don't hear of it.
        return tap.mark(name, 'trouble', `${message.id} refused: no majority`);
      }
      tell({ type: 'send', message });
    },
    join,
    suspect: (other) => suspects.emit(other as NodeId),
    trust: (other) => trusts.emit(other as NodeId),
  };
  if (founders.includes(name)) join(name === founders[0] ? undefined : founders[0]);
  return member;
}

// These numbers come from the wire formats. See "Packets" in the PROTOCOL.md of link, and "Formats" in that of gms.
const packetNames: Readonly<Record<number, string>> = { 0x20: 'ack', 0x30: 'hello', 0x40: 'welcome', 0x50: 'reset' };
const dataPacket = 0x10;
/** The offset of the first gms message's tag in a data packet: after 20 bytes of header and a 2-byte frame length. */
const firstFrameAt = 22;
const frameKinds: Readonly<Record<number, string>> = {
  0x21: 'request',
  0x22: 'message',
  0x23: 'ack',
  0x24: 'ack',
  0x25: 'control',
};

/** Labels a datagram for the diagram with the ids of the changes that it carries, or with its kind if it has none. */
function describePacket(bytes: Uint8Array): Described {
  const type = (bytes[1] ?? 0) & 0xf0;
  if (type !== dataPacket) return named(packetNames[type] ?? 'packet');
  const kind = frameKinds[bytes[firstFrameAt] ?? 0] ?? 'packet';
  // Changes are encoded as JSON, so a text search finds their ids without parsing the frames.
  const ids = new TextDecoder().decode(bytes).matchAll(/"id":"(n\d{1,3}-\d{1,6})"/g);
  const label = [...ids].map(([, id]) => (kind === 'request' ? `?${id}` : id)).join(' ');
  return label === '' ? named(kind) : { label, kind };
}

function named(kind: string): Described {
  return { label: kind, kind };
}
