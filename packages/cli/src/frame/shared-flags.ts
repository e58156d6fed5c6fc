// All commands share the `GRP_*` variables and the file of `GRP_CONFIG`, so a value there may be meant for another
// command: `keep: 2` for backups is also the number of versions that `dfs put` keeps. A flag takes such a value only if
// it is declared here. So a new flag cannot change what an existing script does.
import { sanitizeText } from '@grp/core';
import { globalFlags } from './flags.ts';
import type { ValueSource } from './sources.ts';

/** What a flag does. A shared value that `selects` or `deletes` data is named before the command acts. */
const effects = ['sets', 'selects', 'deletes'] as const;
type Effect = (typeof effects)[number];

/** These flags say how to reach a cluster, and mean the same in each command. */
const connectionFlags: ReadonlySet<string> = new Set([...Object.keys(globalFlags), 'servers', 'cluster-config', 'as']);

const nodeSettings = `record role preset label expect keep-blocks log-format key-file old-handshake raft-plaintext loss delay
  dup seed tag group delivery quorum chat-invited-only dfs-replicas dfs-voters dfs-reads kv-clock-revisions`;

/** By command, the names of the flags with each effect. */
const declared: Readonly<Record<string, Partial<Record<Effect, string>>>> = {
  backup: { deletes: 'keep' },
  bench: { sets: 'against sizes runs steady quick logs' },
  'chat:delete-account': { sets: 'password-stdin' },
  'chat:export': { selects: 'without-hashes backup' },
  'chat:history': { sets: 'local', selects: 'limit from' },
  'chat:import': { sets: 'data-dir name' },
  'chat:invite': { sets: 'days page' },
  'chat:leave': { deletes: 'force' },
  'chat:login': { sets: 'password-stdin' },
  'chat:passwd': { sets: 'password-stdin' },
  'chat:register': { sets: 'password-stdin invitation' },
  'chat:retention': { deletes: 'days' },
  'chat:watch': { sets: 'count talk', selects: 'after' },
  'cluster:logs': { sets: 'follow lines' },
  'cluster:restart': { deletes: 'empty' },
  'cluster:status': { sets: 'watch interval' },
  'cluster:up': { sets: `${nodeSettings} nodes base-port detach` },
  'cluster:wait': { sets: 'for' },
  console: { sets: 'no-open' },
  demo: { sets: 'keep act' },
  'dfs:bucket': { sets: 'owner allow quota', deletes: 'versions' },
  'dfs:cat': { sets: 'local', selects: 'version range' },
  'dfs:delete': { sets: 'if-version', deletes: 'erase' },
  'dfs:export': { selects: 'prefix' },
  'dfs:get': { sets: 'local', selects: 'version range' },
  'dfs:get-versions': { sets: 'local' },
  'dfs:key': { sets: 'read-only no-new-buckets' },
  'dfs:ls': { sets: 'local', selects: 'limit after' },
  'dfs:put': { sets: 'if-version if-absent replicas', selects: 'recursive', deletes: 'keep' },
  'dfs:repair': { sets: 'status no-wait watch interval' },
  'dfs:restore': { selects: 'only prefix bucket s3-keys check dry-run' },
  'dfs:rm': { sets: 'if-version', deletes: 'erase' },
  'dfs:setrep': { sets: 'no-wait', deletes: 'lower' },
  'dfs:stat': { sets: 'verify' },
  'dfs:versions': { sets: 'local', selects: 'count before' },
  doctor: { sets: 'bind peer key-file label data-dir' },
  'gms:kill': { sets: 'after-sends' },
  'gms:mcast': { sets: 'count' },
  'gms:tail': { sets: 'count duration' },
  'gms:view': { sets: 'watch' },
  'gms:workers': { sets: 'rate nodes duration crash-after level workers loss' },
  'job:ls': { selects: 'failed' },
  'job:once': {
    sets: `cron time-zone overlap missed not-later-than retries retry-pause after-crash time-limit hook ttl
      shutdown-wait`,
  },
  'job:runs': { selects: 'failed' },
  'kv:del': { deletes: 'prefix' },
  'kv:elect': { sets: 'ttl wait value show' },
  'kv:get': { sets: 'local', selects: 'prefix revision limit' },
  'kv:lock': { sets: 'ttl wait once' },
  'kv:ls': { sets: 'local', selects: 'revision limit' },
  'kv:put': { deletes: 'lease' },
  'kv:rm': { deletes: 'prefix' },
  'kv:watch': { sets: 'count', selects: 'prefix from' },
  'lab:export': { sets: 'format out level seed' },
  'lab:maelstrom': { sets: 'workload preset' },
  'lab:open': { sets: 'level seed port no-open' },
  'lab:replay': { sets: 'rows ascii events' },
  'lab:run': { sets: 'level seed out rows ascii events' },
  messenger: {
    sets: `tracker nick reserve order group group-key-file data-dir plain commands stay metrics-out bind advertise key-file
      tls`,
  },
  'node:check-stop': { sets: 'disk wait ignore' },
  'node:events': { sets: 'count duration', selects: 'kinds' },
  'node:faults': { sets: 'loss clear' },
  'node:retire': { sets: 'cancel' },
  'node:set-aside': { sets: 'data-dir keep-files', selects: 'group' },
  'node:start': {
    sets: `${nodeSettings} name bind advertise join http data-dir priority never-vote start-command log-file
      log-level ready-file allow allow-clients tls-cert tls-key tls-client-ca tls-trust tls-ca s3 s3-domain web
      web-files web-behind-proxy jobs shutdown-wait`,
  },
  'node:status': { sets: 'check' },
  'node:stop': { sets: 'leave' },
  'raft:add': { sets: 'group address' },
  'raft:backup': { selects: 'group' },
  'raft:demote': { sets: 'group' },
  'raft:fork': { sets: 'data-dir label', deletes: 'single-copy' },
  'raft:log': { sets: 'group data-dir', selects: 'from limit' },
  'raft:map': { sets: 'expected' },
  'raft:promote': { sets: 'group' },
  'raft:recover': { sets: 'data-dir key-file', selects: 'group', deletes: 'accept-data-loss' },
  'raft:refill': { sets: 'data-dir', selects: 'group', deletes: 'accept-data-loss' },
  'raft:remove': { sets: 'group' },
  'raft:restore': { sets: 'data-dir name', selects: 'check' },
  'raft:snapshot': { sets: 'group' },
  'raft:status': { sets: 'group' },
  'raft:transfer': { sets: 'group' },
  'raft:verify': { sets: 'group clear-alarm' },
  restore: { sets: 'data-dir name', selects: 'check' },
  'sim:explain': { sets: 'member packets' },
  'sim:run': { sets: 'seeds seed scenario nodes loss duration trace' },
  'swim:event': { sets: 'coalesce' },
  'swim:events': { sets: 'count duration', selects: 'kinds' },
  'swim:keys': { sets: 'key-file' },
  'swim:members': { sets: 'watch interval', selects: 'status where' },
  'swim:query': { selects: 'member where' },
  'swim:tags': { sets: 'set', deletes: 'delete' },
  top: { sets: 'interval once' },
  'tracker:ban': { sets: 'reason' },
  'tracker:kick': { sets: 'reason' },
  'tracker:policy': { sets: 'access group-key-file allow deny limit moderated secret' },
};

/**
 * These flags make a command remove more, or without a prompt. They count only on the command line, not even in the
 * file of `--config`, where `recursive: true` may be meant for `dfs put`.
 */
const typedOnly: Readonly<Record<string, readonly string[]>> = {
  'dfs:delete': ['recursive', 'yes'],
  'dfs:rm': ['recursive', 'yes'],
};

/** The flags of the command `id` that no variable and no file sets. */
export function typedOnlyFlags(id: string): readonly string[] {
  return typedOnly[id] ?? [];
}

/** Undefined: this flag of the command `id` takes no shared value. */
export function sharedEffect(id: string, flag: string): Effect | undefined {
  if (connectionFlags.has(flag)) return 'sets';
  return effects.find((effect) => declared[id]?.[effect]?.split(/\s+/).includes(flag));
}

/**
 * A line for each shared value that selects or deletes data.
 * @param flags the parsed flags; a switch that is off has no effect
 */
export function sharedValueNotes(
  id: string,
  sources: readonly ValueSource[],
  flags: Readonly<Record<string, unknown>>,
): readonly string[] {
  return sources.flatMap(({ flag, value, source }) => {
    const effect = sharedEffect(id, flag);
    if (effect === undefined || effect === 'sets' || (flags[flag] ?? false) === false) return [];

    const given = flags[flag] === true ? `--${flag}` : `--${flag} ${value}`;
    const consequence = effect === 'deletes' ? 'can delete data' : 'selects the data for this command';
    return `grp: ${sanitizeText(given)} comes from ${source}, and ${consequence}.`;
  });
}
