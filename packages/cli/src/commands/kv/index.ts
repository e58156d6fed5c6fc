// The `grp kv` commands, which use the replicated key-value store (@grp/kv) through the nodes' HTTP API.
//
// Most commands are thin wrappers around one call of the store's client. Their base class `KvCommand` opens it
// (base.ts). `kv lock` and `kv elect` do more: they run a child process while they hold a lock (holding.ts).
//
// As in etcd, the "revision" is a store-wide counter that grows with each change, and a "lease" deletes its keys unless
// it is renewed within its TTL.
//
// Each command declares "traits" for the common code (frame/traits.ts):
// - `oneNode`: whether it concerns one particular node, and so must not fail over to another.
// - `shared`: the flags that may also come from `GRP_*` variables or the file in `GRP_CONFIG`. The user is warned of
//   such a value if it `selects` or `deletes` data, but not if it only `sets` an option.
// - `onlyPrints`: whether it may exit when stdout is closed.
import { buffer } from 'node:stream/consumers';
import { hostname } from 'node:os';
import { GrpError } from '@grp/core';
import { anySignal, escapeName, plural } from '@grp/core/internal';
import type { KvEntry, KvListOptions } from '@grp/kv';
import { reworded } from '../../client/failure.ts';
import { cliError, valueError } from '../../frame/errors.ts';
import { command, type GlobalFlags } from '../../frame/base.ts';
import { argument, optionalArgument, text, toggle, verbatim, whole } from '../../frame/flags.ts';
import { readStdin } from '../../frame/input.ts';
import { parseWhole } from '../../frame/values.ts';
import { waitFor } from '../../frame/wait.ts';
import { scanLimitText } from '../../frame/guarded-command.ts';
import { entryText, document } from '../../frame/output.ts';
import { KvCommand } from './base.ts';
import { HoldingCommand, holdingFlags } from './holding.ts';
import { parseTransaction } from './transaction.ts';

/** Parses a lease id in the hexadecimal form in which the commands print it. @throws GrpError CLI_VALUE */
function parseLeaseId(text: string): bigint {
  if (/^[0-9a-f]{1,16}$/i.test(text)) return BigInt(`0x${text}`);
  throw valueError(`"${text}" is not a lease id: it has up to 16 hexadecimal digits.`);
}

/** @throws GrpError CLI_VALUE */
function parseSeconds(text: string): number {
  const seconds = /^\d{1,10}s?$/.test(text) ? Number.parseInt(text, 10) : 0;
  if (seconds >= 1) return seconds;
  throw valueError(`"${text}" is not a number of seconds (at least 1).`);
}

/**
 * Converts an entry for `--json`. A value that is not valid UTF-8 appears as `valueBase64` instead of `value`. The
 * lease id 0 means that the key has no lease.
 */
function entryFields({ key, value, bytes, revision, createdRevision, version, lease }: KvEntry) {
  const isText = Buffer.from(value).equals(Buffer.from(bytes));
  return {
    key,
    ...(isText ? { value } : { valueBase64: Buffer.from(bytes).toString('base64') }),
    revision,
    createdRevision,
    version,
    lease: lease === 0n ? null : lease.toString(16),
  };
}

const readFlags = {
  local: toggle("read from the contacted server's own replica, which may be stale"),
  revision: whole('read the store as it was at this revision', 1, Number.MAX_SAFE_INTEGER),
  limit: whole('print at most this many keys', 1, 1_000_000),
};

/**
 * Prints one line for each key with a prefix, page by page. It does not wait for a slow reader of stdout, such as a
 * pager, because the store could meanwhile compact the revision of the listing.
 *
 * `--json` does not use this function. Its result is one document, which an error must not interrupt.
 */
async function printEntries(
  grp: KvCommand,
  flags: GlobalFlags,
  { prefix, ...options }: KvListOptions & { readonly prefix: string },
  lineOf: (entry: KvEntry) => string,
): Promise<undefined> {
  const { listInPages } = await import('@grp/kv/api');
  let count = 0;
  try {
    await grp.withKv(flags, async ({ backend }) => {
      for await (const entries of listInPages(backend, { prefix }, options)) {
        if (entries.length > 0) grp.print(entries.map(lineOf).join('\n'));
        count += entries.length;
      }
    });
  } catch (cause) {
    if (count === 0 || !(cause instanceof GrpError)) throw cause;
    const message = `${cause.message} The list ends after ${plural(count, 'key')}, and is incomplete.`;
    throw reworded(cause, { message, hint: cause.code === 'KV_COMPACTED' ? 'Repeat the command.' : cause.hint });
  }
  if (count === 0) grp.say('There are no such keys.');
}

function entryLine({ key, value }: KvEntry): string {
  return `${escapeName(key)} ${entryText(value)}`;
}

/** Defines `kv rm`, or its hidden alias `kv del`. */
function removeCommand(verb: 'rm' | 'del') {
  return command(KvCommand, {
    summary: 'Delete a key, or all keys with a prefix',
    description:
      'Prints how many keys were deleted. It is not an error if the key does not exist. An empty prefix deletes every key, without asking.',
    hidden: verb === 'del',
    examples: { 'One key': `grp kv ${verb} colour`, 'All keys with a prefix': `grp kv ${verb} host/ --prefix` },
    args: { key: argument('the key') },
    flags: { prefix: toggle('delete all keys that begin with KEY') },
    oneNode: false,
    shared: { deletes: ['prefix'] },
    async run({ args, flags }) {
      const deleted = await this.withKv(flags, (kv) => kv.delete(flags.prefix ? { prefix: args.key } : args.key));
      const text = (): string => `${deleted} ${deleted === 1 ? 'key' : 'keys'} deleted`;
      return this.show(document('grp.kv.del/1', { deleted }), text);
    },
  });
}

export const kvCommands = {
  'kv:get': command(KvCommand, {
    summary: 'Print the value of a key, or all keys with a prefix',
    description: `Prints the bytes of the value, followed by a newline. The read is linearizable: it sees every write that was acknowledged before the request, on any server. With --local, the contacted server reads its own replica instead, which may be stale but works without a majority. A key that does not exist is an error (exit code 3).`,
    examples: { 'One value': 'grp kv get colour', 'All keys with a prefix, one per line': 'grp kv get host/ --prefix' },
    args: { key: argument('the key') },
    flags: {
      prefix: toggle('print all keys that begin with KEY, with their values'),
      ...readFlags,
    },
    oneNode: false,
    shared: { sets: ['local'], selects: ['prefix', 'revision', 'limit'] },
    async run({ args, flags }) {
      const { local, revision, limit, prefix } = flags;
      if (prefix && !this.jsonEnabled()) {
        return printEntries(this, flags, { prefix: args.key, local, revision, limit }, entryLine);
      }
      const entries = await this.withKv(flags, (kv) =>
        kv.list(prefix ? { prefix: args.key } : args.key, { local, revision, limit }),
      );
      const [first] = entries;
      if (!prefix && first === undefined) {
        const { kvError } = await import('@grp/kv/api');
        const key = JSON.stringify(args.key);
        throw kvError('KV_KEY_NOT_FOUND', { context: { key }, hint: 'See all keys with: grp kv ls' });
      }
      if (first !== undefined) this.print(first.bytes);
      return document('grp.kv.get/1', { entries: entries.map(entryFields) });
    },
  }),
  'kv:put': command(KvCommand, {
    summary: 'Set the value of a key',
    description: 'Prints the revision of the change. The key is written exactly once, even if a server fails.',
    examples: {
      'Store a setting': 'grp kv put colour blue',
      'Store the content of a file': 'grp kv put config - < config.json',
    },
    args: { key: argument('the key'), value: argument('the value, or - to read it from stdin') },
    flags: { lease: text('delete the key when this lease ends; "kv lease grant" prints the id', 'ID') },
    oneNode: false,
    shared: { deletes: ['lease'] },
    async run({ args, flags }) {
      const lease = flags.lease === undefined ? undefined : parseLeaseId(flags.lease);
      const value = args.value === '-' ? await buffer(process.stdin) : args.value;
      const revision = await this.withKv(flags, (kv) => kv.put(args.key, value, { lease }));
      return this.show(document('grp.kv.put/1', { key: args.key, revision }), () => `revision ${revision}`);
    },
  }),
  'kv:ls': command(KvCommand, {
    summary: 'List the keys of the store',
    description:
      'Prints one key per line, in order. Invisible characters are escaped, as in \\u000d. To see the values as well, use "grp kv get PREFIX --prefix".',
    examples: { 'All keys': 'grp kv ls', 'Only the keys with a prefix': 'grp kv ls host/' },
    args: { prefix: optionalArgument('list only the keys that begin with this text') },
    flags: { ...readFlags },
    oneNode: false,
    shared: { sets: ['local'], selects: ['revision', 'limit'] },
    async run({ args: { prefix = '' }, flags }) {
      const { local, revision, limit } = flags;
      const options = { local, revision, limit, keysOnly: true };
      if (!this.jsonEnabled()) return printEntries(this, flags, { prefix, ...options }, ({ key }) => escapeName(key));
      const entries = await this.withKv(flags, (kv) => kv.list({ prefix }, options));
      return document('grp.kv.ls/1', { keys: entries.map(({ key }) => key) });
    },
  }),
  'kv:rm': removeCommand('rm'),
  'kv:del': removeCommand('del'),
  'kv:watch': command(KvCommand, {
    summary: 'Show the changes of a key, or of all keys with a prefix, until Ctrl-C',
    description:
      'Shows each change once and in order, even if servers fail. With --json, prints one document per line.',
    examples: {
      'Watch one key from now on': 'grp kv watch colour',
      'Watch all keys with a prefix, starting at revision 120': 'grp kv watch host/ --prefix --from 120',
    },
    args: { key: argument('the key') },
    flags: {
      prefix: toggle('watch all keys that begin with KEY'),
      from: whole('start at this revision (default: the next one)', 1, Number.MAX_SAFE_INTEGER),
      count: whole('stop after this many changes', 1, 1_000_000_000),
    },
    oneNode: false,
    onlyPrints: true,
    shared: { sets: ['count'], selects: ['prefix', 'from'] },
    async run({ args, flags }) {
      const { signal: interrupted, markUnfinished } = this.armSignals();
      const keys = flags.prefix ? { prefix: args.key } : args.key;
      const finished = new AbortController();
      const signal = anySignal([interrupted, finished.signal]);
      let failure: unknown;
      // A watch retries silently while the store is unavailable, so a read runs alongside it to detect that case. If
      // the read fails, the command ends only if `--timeout` was given. Otherwise it warns and keeps watching.
      const probe = this.withKv(flags, (kv) => kv.list(keys, { limit: 1, keysOnly: true, signal })).catch(
        (cause: Error) => {
          if (signal.aborted) return;
          if (flags.timeout === undefined) return this.say(`${cause.message} The watch keeps trying.`);
          failure = cause;
          finished.abort();
        },
      );

      let remaining = flags.count ?? Infinity;
      try {
        await this.withKv(flags, async (kv) => {
          for await (const { changes } of kv.watch(keys, { fromRevision: flags.from, signal })) {
            for (const change of changes.slice(0, remaining)) {
              const { type, key } = change;
              const entry = change.type === 'put' ? entryFields(change.entry) : { key, revision: change.revision };
              if (this.jsonEnabled()) this.emit({ schema: 'grp.kv.watch/1', type, ...entry });
              else {
                this.print(
                  `${type} ${escapeName(key)}${change.type === 'put' ? ` ${entryText(change.entry.value)}` : ''}`,
                );
              }
            }
            remaining -= changes.length;
            if (remaining <= 0) return;
          }
        });
      } finally {
        finished.abort();
        await probe;
      }
      // If a signal has ended the watch before `--count` was reached, exit with that signal's code.
      if (flags.count !== undefined && remaining > 0) markUnfinished();
      if (failure !== undefined) throw failure;
    },
  }),
  'kv:txn': command(KvCommand, {
    summary: 'Change keys in a transaction, only if all conditions are true',
    description: `The transaction has the form {"if": [conditions], "do": [steps], "else": [steps]}. If all conditions are true, the steps in "do" run. Otherwise, the steps in "else" run, and the exit code is 6.
A condition has a "key", and one field that says what must be true of that key: "exists", "value", "revision", "createdRevision" or "version".
A step is {"put": KEY, "value": TEXT}, {"get": KEY} or {"delete": KEY}. In "get" and "delete", you can write {"prefix": TEXT} in place of KEY.`,
    examples: {
      'Change a value only if it is still "blue"': `grp kv txn '{"if":[{"key":"colour","value":"blue"}],"do":[{"put":"colour","value":"green"}]}'`,
      'Create a key only if it does not exist': `grp kv txn '{"if":[{"key":"owner","exists":false}],"do":[{"put":"owner","value":"ann"}]}'`,
    },
    args: { json: argument('the transaction, or - to read it from stdin') },
    oneNode: false,
    async run({ args, flags }) {
      const transaction = parseTransaction(args.json === '-' ? await readStdin() : args.json);
      const { succeeded, revision, results } = await this.withKv(flags, (kv) => kv.txn(transaction));
      if (!succeeded) process.exitCode = 6;
      const fields = results.map(({ entries, deleted }) => ({ entries: entries.map(entryFields), deleted }));
      const entryLines = results.flatMap(({ entries }) => entries.map(entryLine));
      return this.show(document('grp.kv.txn/1', { succeeded, revision, results: fields }), () =>
        [succeeded ? 'all conditions held' : 'a condition did not hold', ...entryLines].join('\n'),
      );
    },
  }),
  'kv:lease': command(KvCommand, {
    summary: 'Create, renew, end or list leases; keys with a lease are deleted when it ends',
    description: `A lease ends unless it is renewed within its time to live (TTL). Attach keys to it with "kv put --lease".
"grant SECONDS" creates a lease with this TTL and prints its id. "renew ID" restarts the TTL. "revoke ID" ends the lease and deletes its keys. "list" prints the ids of all leases.`,
    examples: {
      'Create a lease that lasts a minute': 'grp kv lease grant 60',
      'End a lease and delete its keys': 'grp kv lease revoke 5f2d6a8e11c0b3f7',
    },
    args: {
      what: argument('grant, renew, revoke or list'),
      value: optionalArgument('the TTL in seconds for grant, or the id of the lease for renew and revoke'),
    },
    oneNode: false,
    async run({ args, flags }) {
      const { what, value } = args;
      if (!['grant', 'renew', 'revoke', 'list'].includes(what)) {
        throw cliError('CLI_ARGUMENT', {
          context: { what: `"${what}" is not possible here: use grant, renew, revoke or list.` },
        });
      }
      if (what === 'list') {
        const leases = (await this.withKv(flags, (kv) => kv.leases())).map((id) => id.toString(16));
        if (leases.length === 0) this.say('There are no leases.');
        for (const id of leases) this.print(id);
        return document('grp.kv.leases/1', { leases });
      }
      if (value === undefined) {
        throw cliError('CLI_ARGUMENT', {
          context: { what: `Say ${what === 'grant' ? 'how many seconds' : 'which lease'}.` },
        });
      }
      const { id, ttl } = await this.withKv(flags, async (kv) => {
        if (what === 'grant') return kv.grantLease({ ttlMs: parseSeconds(value) * 1_000 });
        const lease = parseLeaseId(value);
        if (what === 'renew') return { id: lease, ttl: await kv.renewLease(lease) };
        await kv.revokeLease(lease);
        return { id: lease, ttl: 0 };
      });
      return this.show(document('grp.kv.lease/1', { id: id.toString(16), ttl }), () => id.toString(16));
    },
  }),
  'kv:compact': command(KvCommand, {
    summary: 'Discard the history before a revision',
    description:
      'Earlier revisions can no longer be read or watched, and their memory is freed. The store also limits its history automatically.',
    examples: { 'Keep revision 120 and later ones': 'grp kv compact 120', 'For a script': 'grp kv compact 120 --json' },
    args: { revision: argument('the oldest revision to keep; "kv members --json" shows the newest') },
    oneNode: false,
    async run({ args, flags }) {
      const revision = parseWhole(args.revision, 1, Number.MAX_SAFE_INTEGER);
      await this.withKv(flags, (kv) => kv.compact(revision));
      return this.show(document('grp.kv.compact/1', { revision }), () => `The history begins at revision ${revision}.`);
    },
  }),
  'kv:lock': command(HoldingCommand, {
    summary: 'Run a command under a distributed lock, on one host at a time',
    description: `Waits until no other process holds the lock, runs COMMAND, and releases the lock when COMMAND ends. grp forwards signals to COMMAND and exits with its exit code. Without COMMAND, grp holds the lock until Ctrl-C.

After SIGINT, SIGTERM or SIGQUIT, grp keeps the lock until COMMAND and the processes that it has started have ended. Once grp reports that it is waiting for them, another Ctrl-C or SIGTERM kills them.

The lock is lost if grp cannot reach a majority of the servers in time. The processes then get SIGTERM, followed by SIGKILL, before another host can take the lock. If grp itself is killed, COMMAND is stopped, too.

COMMAND may leave a daemon running when it ends. grp does not wait for a daemon or its descendants, and does not forward signals to them. It stops them only if the lock is lost or grp is killed. A process is treated as a daemon if, before any signal to stop, grp has seen it running in a different session and with no parent among the processes of COMMAND.

${scanLimitText('GRP_LOCK_TOKEN')}`,
    examples: {
      'Run a backup, but never two at the same time': 'grp kv lock backup -- ./backup.sh',
      'Give up if another host holds the lock': 'grp kv lock deploy --wait 0s -- ./deploy.sh',
    },
    usage: 'kv lock NAME [FLAGS] -- COMMAND...',
    strict: false,
    args: { name: argument('name of the lock') },
    flags: holdingFlags,
    oneNode: false,
    shared: { sets: ['ttl', 'wait'] },
    async run({ args, flags, argv }) {
      await this.hold(flags, args.name, hostname(), argv.slice(1).map(String), { sparesDaemons: true });
    },
  }),
  'kv:elect': command(HoldingCommand, {
    summary: 'Join a leader election, and run a command while this host leads',
    description: `Works like "kv lock", but is meant for a service that should always be running on one host. When the leader's host fails or its COMMAND ends, the next candidate becomes the leader. Use --show to see the current leader. Unlike with "kv lock", a signal that stops COMMAND also stops the daemons that it has started.

${scanLimitText('GRP_LOCK_TOKEN')}`,
    examples: {
      'Run a worker on one of many hosts': 'grp kv elect worker -- ./worker',
      'Show the current leader': 'grp kv elect worker --show',
    },
    usage: ['kv elect NAME [FLAGS] -- COMMAND...', 'kv elect NAME --show [FLAGS]'],
    strict: false,
    args: { name: argument('name of the election') },
    flags: {
      ...holdingFlags,
      value: verbatim('text that others see for this candidate (default: the host name)', 'TEXT'),
      show: toggle('print the current leader, without joining the election'),
    },
    oneNode: false,
    shared: { sets: ['ttl', 'wait', 'value', 'show'] },
    async run({ args, flags, argv }) {
      const { name } = args;
      if (!flags.show) {
        await this.hold(flags, name, flags.value ?? hostname(), argv.slice(1).map(String));
        return undefined;
      }
      const leader = await this.withKv(flags, (kv) => kv.election(name).leader());
      const fields = leader === undefined ? null : entryFields(leader);
      return this.show(document('grp.kv.leader/1', { name, leader: fields }), () =>
        leader === undefined ? 'Nobody leads.' : entryText(leader.value),
      );
    },
  }),
  'kv:members': command(KvCommand, {
    summary: 'Show the servers of the store, and which one is the leader',
    description:
      'Prints the id, state and HTTP API address of each server. To see all roles of all nodes, use "grp top".',
    examples: {
      'The servers of the local cluster': 'grp kv members',
      'The servers of a remote cluster, by asking any of its nodes': 'grp kv members --node 10.0.0.1',
    },
    oneNode: false,
    async run({ flags }) {
      const { servers, revision, keys, notReady } = await this.askStatus(flags);
      // Probe each server directly. The reported `alive` may be stale, because it comes from SWIM or from periodic
      // polls, and both take a while to notice that a server has stopped.
      const responses = await Promise.all(servers.map(({ http }) => this.answers(flags, http)));
      const lines = servers.map(({ id, voter, leader, http, alive }, index) => {
        const role = leader ? 'leader' : voter ? 'follower' : 'learner';
        const state = (responses[index] ?? alive) ? role : 'no response';
        return [id, state, http ?? '(HTTP on that host only)'].join('  ');
      });
      const shown = servers.map((server, index) => ({ ...server, answers: responses[index] ?? null }));
      return this.show(document('grp.kv.members/1', { revision, keys, servers: shown }), () =>
        lines.length === 0
          ? `No server is known yet, because ${notReady ?? 'the node is starting'}.`
          : lines.join('\n'),
      );
    },
  }),
  'kv:endpoints': command(KvCommand, {
    summary: 'Print the addresses for etcd clients, in the format of etcdctl --endpoints',
    description: `Pass them to etcdctl: etcdctl --endpoints "$(grp kv endpoints)" get --prefix host/

If you ask from another host, servers whose HTTP API listens on loopback are left out.`,
    examples: {
      'The addresses of the local cluster': 'grp kv endpoints',
      'As JSON, for a script': 'grp kv endpoints --json',
    },
    oneNode: false,
    async run({ flags }) {
      let endpoints: readonly string[] = [];
      const knowsAll = async (): Promise<boolean> => {
        const { servers } = await this.askStatus(flags);
        endpoints = servers.flatMap(({ etcd }) => etcd ?? []);
        return servers.length > 0 && endpoints.length === servers.length;
      };
      // A node that has just started may not have learned the other servers' addresses yet, so give it a moment. If the
      // list is still incomplete after that, print the addresses that are known.
      await waitFor(knowsAll, { timeoutMs: 3_000, everyMs: 100 });
      if (endpoints.length === 0) {
        const { kvError } = await import('@grp/kv/api');
        throw kvError('KV_UNAVAILABLE', { context: { problem: 'the node knows no server that other hosts reach' } });
      }
      return this.show(document('grp.kv.endpoints/1', { endpoints }), () => endpoints.join(','));
    },
  }),
};
