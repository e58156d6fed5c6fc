import { invariant, type Address, type Millis } from '@grp/core';
import { encodeMessage, type StreamMessage } from '@grp/memberlist-wire';
import { sendDatagram } from '../dissemination/gossip.ts';
import { isLive, type MemberRecord } from '../membership/members.ts';
import { emit, nextTicket, type Probe, type SwimState } from '../protocol/state.ts';

// How a probe begins: with a ping over UDP, and perhaps one over TCP. `probe.ts` has its further steps and its result.

const probesMax = 1_024;
/** Shared by all probes without relays, which are most of them. */
const noRelays: Set<Address> = new Set();

/**
 * Pings a member; with `stream`, also over TCP. Undefined: a probe of this member is already running, or there are too
 * many probes.
 */
export function startProbe(
  swim: SwimState,
  target: MemberRecord,
  via: 'datagram' | 'stream' = 'datagram',
): Probe | undefined {
  invariant(target !== swim.self, 'a member never probes itself');
  if (swim.probing.byTarget.has(target.name) || swim.probing.bySequence.size >= probesMax) return undefined;
  const { now, config, health, deadlines } = swim;
  const sequence = newSequence(swim);
  const probe: Probe = {
    sequence,
    deadline: `probe:${sequence}`,
    target,
    incarnation: target.incarnation,
    startedAt: now,
    endsAt: now + config.probeIntervalMs * health.intervalFactor,
    relays: noRelays,
    relaysAsked: 0,
    isWide: false,
    widenedAt: now,
    directUntil: now + probeTimeoutMs(swim, target),
    isLate: false,
    isQuiet: false,
    cause: undefined,
    stream: 'unused',
    dialledAt: now,
    refusedMs: 0,
    ticket: 0,
    redials: 0,
  };
  swim.probing.bySequence.set(probe.sequence, probe);
  swim.probing.byTarget.set(target.name, probe);
  const accusation = encodeAccusation(swim, target);
  const parts = [encodePing(swim, sequence, target), ...(accusation === undefined ? [] : [accusation])];
  sendDatagram(swim, target.address, parts, { piggyback: isLive(target.status) });
  deadlines.set(probe.deadline, probe.directUntil);
  if (via === 'stream') openStream(swim, probe);
  return probe;
}

export function openStream(swim: SwimState, probe: Probe): void {
  const { config, now } = swim;
  if (!config.streamProbe) return;
  const { target, sequence } = probe;
  probe.stream = 'open';
  probe.dialledAt = now;
  const ticket = nextTicket(swim);
  probe.ticket = ticket;
  const message: StreamMessage = { type: 'ping', sequence, node: target.name, source: undefined };
  const timeoutMs = Math.max(1, probe.endsAt - now);
  emit(swim, { type: 'exchange', ticket, to: target.address, message, timeoutMs });
}

export function probeTimeoutMs(swim: SwimState, target: MemberRecord): Millis {
  const { config, health } = swim;
  // For a member that was never probed from here, only the round trips to others are known.
  const measured = target.roundTrip?.timeoutMs ?? 2 * (swim.probing.roundTrip?.timeoutMs ?? config.probeTimeoutMaxMs);
  return health.factor * Math.min(config.probeTimeoutMaxMs, Math.max(config.probeTimeoutMinMs, measured));
}

export function newSequence(swim: SwimState): number {
  for (;;) {
    const sequence = swim.random.nextU32();
    if (sequence !== 0 && !swim.probing.bySequence.has(sequence) && !swim.probing.relayed.has(sequence)) {
      return sequence;
    }
  }
}

/** Encodes a ping. It names its source only if the target needs this. `isRepeated`: the first ping got no response. */
export function encodePing(
  { self }: SwimState,
  sequence: number,
  target: MemberRecord,
  isRepeated = false,
): Uint8Array {
  // Grp members identify the sender by the datagram's source address. Serf agents need the source in the message. A
  // member that does not know the address responds with at most as many bytes as it received, so a short ping could get
  // no response.
  const isFull = target.startedAt === undefined || isRepeated || target.needsName;
  const source = isFull ? { address: self.address, name: self.name } : undefined;
  return encodeMessage({ type: 'ping', sequence, node: target.name, source });
}

/**
 * This node's suspicion of a member. It goes with the ping, so that the member can refute at once (buddy system,
 * Lifeguard §IV-C). Undefined: the member is alive.
 */
function encodeAccusation(swim: SwimState, { name: node, incarnation, status }: MemberRecord): Uint8Array | undefined {
  const from = swim.self.name;
  if (status === 'suspect') return encodeMessage({ type: 'suspect', node, incarnation, from });
  return status === 'down' ? encodeMessage({ type: 'dead', node, incarnation, from }) : undefined;
}
