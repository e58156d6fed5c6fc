// Carries out the requests of the HTTP API (routes.ts) on the node's swim member, and converts the results to JSON
// documents. It also converts swim's events for the node's event stream.
//
// The return types of these methods define the API's responses, so changing a field here changes what clients receive.
import { httpError, isoTime, payloadFields, type NodeEventBody } from '@grp/host/api';
import { asDocument, isSeed, keyFingerprint, parseKey } from '@grp/host/internal';
import type { KeyChangeError, KeyReport, Member, QueryOptions, Swim, SwimEvent, Tags } from '@grp/swim';

/** Response of `GET /v1/swim/members`. */
export type MembersDocument = ReturnType<SwimRequests['members']>;
/** Response of `GET /v1/swim/bandwidth`. */
export type BandwidthDocument = ReturnType<SwimRequests['bandwidth']>;
/** Response of `/v1/swim/keys`. */
export type KeysDocument = Awaited<ReturnType<SwimRequests['keys']>>;

export interface SwimRequestOptions {
  readonly swim: Swim;
  readonly config: { readonly joinTimeoutMs: number };
  /** Called after a join through the API has succeeded. */
  readonly onJoined: () => void;
}

/** The handlers of the routes in `swimApi`. */
export class SwimRequests {
  readonly swim: Swim;
  readonly #options: SwimRequestOptions;

  constructor(options: SwimRequestOptions) {
    this.swim = options.swim;
    this.#options = options;
  }

  members() {
    const { self } = this.swim;
    const members = this.swim.members().map((member) => ({
      ...memberFields(member),
      rttMs: member.rttMs ?? null,
      changedAt: isoTime(member.changedAt),
      startedAt: isoTime(member.startedAt),
    }));
    return asDocument('swim.members', { self: self.id, members });
  }

  /** Returns the traffic counters. They identify peers by address, so this adds the names of those that are members. */
  bandwidth() {
    const report = this.swim.bandwidth();
    const names = new Map<string, string>(this.swim.members().map(({ address, name }) => [address, name]));
    const peers = report.peers.map((peer) => {
      const name = names.get(peer.address);
      return name === undefined ? peer : { name, ...peer };
    });
    return asDocument('swim.bandwidth', { ...report, since: new Date(report.since).toISOString(), peers });
  }

  rtt() {
    const members = this.swim
      .rtt()
      .map(({ name, measuredMs = null, estimatedMs = null }) => ({ name, measuredMs, estimatedMs }));
    return asDocument('swim.rtt', { members });
  }

  async join(seeds: readonly string[], signal: AbortSignal, timeoutMs = this.#options.config.joinTimeoutMs) {
    const wrong = seeds.find((seed) => !isSeed(seed));
    if (wrong !== undefined) throw httpError('NODE_SEED_INVALID', { context: { seed: JSON.stringify(wrong) } });
    const result = await this.swim.join(seeds, { timeoutMs, signal });
    this.#options.onJoined();
    return asDocument('swim.join', result);
  }

  /** Deletes and sets the given tags, and keeps all others. A tag that is both deleted and set ends up set. */
  changeTags({ set, delete: dropped = [] }: { readonly set?: Tags; readonly delete?: readonly string[] }) {
    const kept = Object.entries(this.swim.self.tags).filter(([name]) => !dropped.includes(name));
    this.swim.setTags({ ...Object.fromEntries(kept), ...set });
    return asDocument('swim.tags', { tags: this.swim.self.tags });
  }

  /**
   * Lists the cluster's encryption keys, or applies `change` on all members. The response contains only fingerprints,
   * because anybody who sees a key could use it to join the cluster.
   */
  async keys(change?: { readonly action: 'install' | 'use' | 'remove'; readonly key: string }) {
    const { keys, ...report } = await this.#keyReport(change);
    const counts = Object.entries(keys).map(([key, count]) => [keyFingerprint(key), count]);
    return asDocument('swim.keys', { ...report, keys: Object.fromEntries(counts) as KeyReport['keys'] });
  }

  async #keyReport(change: Parameters<SwimRequests['keys']>[0]): Promise<KeyReport> {
    if (change === undefined) return this.swim.keys.list();
    const key = parseKey(change.key);
    if (key !== undefined) return this.swim.keys[change.action](key).catch(reportOf);
    throw httpError('NODE_BODY_INVALID', { context: { problem: 'key must be base64 or hex of 16, 24 or 32 bytes' } });
  }

  async query(name: string, options: QueryOptions) {
    const { acknowledgements, responses } = await this.swim.query(name, { ...options, acknowledge: true });
    const replies = responses.map(({ from, payload }) => ({ from, ...payloadFields(payload) }));
    return asDocument('swim.query', { acknowledgements, responses: replies });
  }
}

/** Over HTTP, a change that some members have missed is a normal response, which lists these members. */
function reportOf(cause: unknown): KeyReport {
  const { report } = cause as Partial<KeyChangeError>;
  if (report === undefined) throw cause;
  return report;
}

/** The fields of a member in events and lists. */
function memberFields({ id, name, address, status, incarnation, tags }: Member) {
  return { id, name, address, status, incarnation, tags };
}

/** Converts an event of swim for the node's event stream, which adds the fields `schema` and `at` itself. */
export function swimEventBody(event: SwimEvent): NodeEventBody {
  const noun = 'swim';
  if ('member' in event) return { noun, type: event.type, member: memberFields(event.member) };
  if (event.type === 'user-event') {
    const { type, name, payload, time, coalesce } = event;
    return { noun, type, name, ...payloadFields(payload), time, coalesce };
  }
  if (event.type === 'query') {
    return { noun, type: event.type, name: event.name, ...payloadFields(event.payload), from: event.from };
  }
  if (event.type === 'conflict') return { noun, type: event.type, name: event.name, address: event.address };
  return { noun, type: event.type, code: event.code, message: event.message };
}
