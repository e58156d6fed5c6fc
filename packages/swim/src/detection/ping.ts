// Starts a probe, which checks whether a member is still running. A probe begins with a ping over UDP, and sometimes
// with one over TCP as well. The target's ack repeats the ping's random sequence number, which identifies the probe.
//
// Most probes are started by the regular schedule. Others follow a hint or a suspicion, for example, or check whether a
// failed member has returned. In every case, probe.ts handles the probe's later steps and its result.
import { invariant, type Address, type Millis } from '@grp/core';
import { encodeMessage, type StreamMessage } from '@grp/memberlist-wire';
import { sendDatagram } from '../dissemination/gossip.ts';
import { isLive, type MemberRecord } from '../membership/members.ts';
import { emit, nextTicket, type Probe, type SwimState } from '../protocol/state.ts';

const probesMax = 1_024;
/** Most probes never use relays, so they share this empty set to save an allocation. Never add to it. */
const noRelays: Set<Address> = new Set();

/**
 * Pings a member over UDP, and also over TCP if `via` is `stream`. Returns undefined if the member is already being
 * probed, or if too many probes are in flight.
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
  // Gossip is sent only a limited number of times, so don't spend it on a member that is down.
  sendDatagram(swim, target.address, parts, { piggyback: isLive(target.status) });
  deadlines.set(probe.deadline, probe.directUntil);
  if (via === 'stream') openStream(swim, probe);
  return probe;
}

/** Pings the probe's target over TCP, unless `streamProbe` is off. The outcome arrives in `onProbeReply`. */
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

/** How long to wait for a direct ack. It follows the measured round trips, and grows if this node's health is poor. */
export function probeTimeoutMs(swim: SwimState, target: MemberRecord): Millis {
  const { config, health } = swim;
  // If no round trip to this member has been measured yet, use twice the timeout derived from all members.
  const measured = target.roundTrip?.timeoutMs ?? 2 * (swim.probing.roundTrip?.timeoutMs ?? config.probeTimeoutMaxMs);
  return health.factor * Math.min(config.probeTimeoutMaxMs, Math.max(config.probeTimeoutMinMs, measured));
}

/** Returns an unused sequence number. It is random, so that only a receiver of the ping can produce a matching ack. */
export function newSequence(swim: SwimState): number {
  for (;;) {
    const sequence = swim.random.nextU32();
    if (sequence !== 0 && !swim.probing.bySequence.has(sequence) && !swim.probing.relayed.has(sequence)) {
      return sequence;
    }
  }
}

/**
 * Encodes a ping. To keep it short, the source (this node's name and address) is included only if the target may need
 * it. Set `isRepeated` if an earlier ping of the same probe got no response.
 */
export function encodePing(
  { self }: SwimState,
  sequence: number,
  target: MemberRecord,
  { isRepeated = false } = {},
): Uint8Array {
  // A grp member identifies the sender by the datagram's source address, but a Serf agent (which has no `startedAt`)
  // needs the source in the message. The longer ping also helps if the target does not recognize our address. It then
  // responds with at most as many bytes as it received, so a short ping might get no ack at all.
  const isFull = target.startedAt === undefined || isRepeated || target.needsName;
  const source = isFull ? { address: self.address, name: self.name } : undefined;
  return encodeMessage({ type: 'ping', sequence, node: target.name, source });
}

/**
 * Encodes the message that tells a member that this node lists it as suspect or down. It travels with the ping, so that
 * the member can refute immediately (the buddy system, Lifeguard §IV-C). Returns undefined for any other status.
 */
function encodeAccusation(swim: SwimState, { name: node, incarnation, status }: MemberRecord): Uint8Array | undefined {
  const from = swim.self.name;
  if (status === 'suspect') return encodeMessage({ type: 'suspect', node, incarnation, from });
  return status === 'down' ? encodeMessage({ type: 'dead', node, incarnation, from }) : undefined;
}
