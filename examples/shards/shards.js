// Spreads numbered shards over the processes that call `ownShards` with the same name.
//
// A process has one lease, under which it writes these keys:
//
//   NAME/members/LEASE   announces the process
//   NAME/owners/SHARD    gives it the right to work on that shard
//
// From the members, each process computes the same "wanted owner" of each shard. The wanted owner claims the owner key
// once it is free. The former owner deletes that key only after its work has returned, so the two never overlap. If the
// former owner has crashed, the key disappears with its lease.
//
// A "session" lasts as long as the lease. After any failure, it stops all its work, and a new session begins.
import { createHash } from 'node:crypto';

const retryMs = 1_000;
const transientCodes = ['KV_UNAVAILABLE', 'KV_LEASE_NOT_FOUND'];

/**
 * Calls `work({ shard, signal, token, condition, lost })` for each shard that this process gets. Resolves when `signal`
 * has aborted or `kv` is closed, and all work has returned. If `work` fails for a reason other than an outage of the
 * store, this gives up all shards and rejects.
 * @param options.count the number of shards, which must be the same in all processes
 * @param options.member a name for this process that survives a restart, such as its URL
 * @param options.ttlMs how long the shards of a crashed process have no owner
 */
export async function ownShards(kv, name, { count, member, ttlMs = 10_000, signal }, work) {
  while (!signal.aborted) {
    try {
      const lease = await kv.lease({ ttlMs, signal });
      await new Session({ kv, name, count, member, lease, signal, work }).run();
    } catch (error) {
      if (error?.code === 'KV_CLOSED' || (signal.aborted && error === signal.reason)) return;
      if (!transientCodes.includes(error?.code)) throw error;
    }
    if (!signal.aborted) await new Promise((resolve) => setTimeout(resolve, retryMs));
  }
}

class Session {
  #options;
  #memberKey;
  #ending = new AbortController();
  /** Aborts when the session must end. */
  #over;
  #errors = [];
  /** The work on each shard, until we have seen that its owner key is gone. */
  #runs = new Map();

  constructor(options) {
    const { name, lease, signal } = options;
    this.#options = options;
    this.#memberKey = `${name}/members/${lease.id}`;
    this.#over = AbortSignal.any([signal, lease.signal, this.#ending.signal]);
  }

  async run() {
    const { kv, lease } = this.#options;
    await this.#follow().catch((error) => this.#fail(error));
    this.#ending.abort();
    // Leave the members first, so that each shard moves as soon as its own work has returned.
    const left = kv.delete(this.#memberKey, { signal: lease.signal }).catch(() => {});
    await Promise.all([left, ...[...this.#runs.values()].map(({ done }) => done)]);
    await lease.close();
    // An outage must not hide a bug in `work`.
    const errors = this.#errors;
    if (errors.length > 0) throw errors.find((error) => !transientCodes.includes(error?.code)) ?? errors[0];
  }

  async #follow() {
    const { kv, name, member, lease } = this.#options;
    await kv.put(this.#memberKey, member, { lease: lease.id, signal: this.#over });
    while (!this.#over.aborted) {
      for await (const entries of kv.observe({ prefix: `${name}/` }, { signal: this.#over })) {
        const results = await Promise.all(this.#adjust(entries).map((key) => this.#claim(key)));
        // Read again after a lost race. If the winner lets go at once, `observe` may skip both changes.
        if (results.some(({ succeeded }) => !succeeded)) break;
      }
    }
  }

  #claim(key) {
    const { kv, member, lease } = this.#options;
    return kv.txn({ if: [{ key, exists: false }], do: [{ put: key, value: member, lease: lease.id }] });
  }

  /** Starts and stops work to match the keys in the store. Returns the owner keys to claim. */
  #adjust(entries) {
    const { name, count, member, lease } = this.#options;
    const byKey = new Map(entries.map((entry) => [entry.key, entry]));
    const members = entries.filter(({ key }) => key.startsWith(`${name}/members/`)).map(({ value }) => value);
    if (lease.isLost || !byKey.has(this.#memberKey)) this.#ending.abort();

    const free = [];
    for (let shard = 0; shard < count && !this.#over.aborted; shard++) {
      const key = `${name}/owners/${shard}`;
      const owner = byKey.get(key);
      const run = this.#runs.get(shard);
      if (run !== undefined && run.token !== owner?.createdRevision) {
        if (run.isWorking) {
          this.#ending.abort(); // somebody else has deleted our key
          return [];
        }
        this.#runs.delete(shard);
      }
      // Work begins when we see our key, and not when the claim returns, because that response can get lost.
      if (owner?.lease === lease.id && !this.#runs.has(shard)) this.#begin(shard, owner);
      if (wantedOwner(shard, members) !== member) this.#runs.get(shard)?.stop.abort();
      else if (owner === undefined) free.push(key);
    }
    return free;
  }

  #begin(shard, { key, createdRevision: token }) {
    const { kv, lease, work } = this.#options;
    const run = { token, stop: new AbortController(), isWorking: true };
    const signal = AbortSignal.any([this.#over, run.stop.signal]);
    const condition = { key, createdRevision: token };
    const workAndHandOver = async () => {
      try {
        await work({ shard, signal, token, condition, lost: lease.signal });
      } catch (error) {
        this.#fail(error, signal);
      }
      // Work that returns early keeps its shard, or we would claim it and start it again without end.
      if (!signal.aborted) await new Promise((resolve) => signal.addEventListener('abort', resolve));
      run.isWorking = false;
      await kv.txn({ if: [condition], do: [{ delete: key }] }, { signal: lease.signal });
    };
    run.done = workAndHandOver().catch((error) => this.#fail(error));
    this.#runs.set(shard, run);
  }

  /**
   * Ends the session because of an error, unless the error only reports that one of our signals has aborted.
   * @param given the signal of the step that failed. An `AbortError` before it has aborted is a failure like any other.
   */
  #fail(error, given = this.#over) {
    const { signal, lease } = this.#options;
    const isReason = [signal, lease.signal].some(({ aborted, reason }) => aborted && reason === error);
    if (isReason || (given.aborted && error?.name === 'AbortError')) return;
    this.#errors.push(error);
    this.#ending.abort();
  }
}

/** Rendezvous hashing: the highest hash wins, so a member that comes or goes moves only its own shards. */
function wantedOwner(shard, members) {
  const scored = members.map((member) => ({
    member,
    score: createHash('sha256').update(`${shard} ${member}`).digest('hex'),
  }));
  return scored.reduce((best, next) => (next.score > best.score ? next : best)).member;
}
