// Turns structured log lines into text for the terminal view of `grp node start` (terminal-view.ts).
//
// A log line consists of an event name, such as `storage.full`, and fields. `warningText` turns grp's own warnings and
// errors into sentences, mostly by filling in a template from `warningTexts`. `logText` is the generic format for
// everything else, such as the lines of jobs and of user-defined roles.
//
// If you log a new warning or error anywhere in grp, give it a template here or a field `message`.
// terminal-view.test.ts checks this.
import { sanitizeText, type LogFields } from '@grp/core';

/**
 * The sentence for each event, in which `$name` stands for the field `name`. A template that ends with a reason has no
 * full stop, because the reason may end with a command that the user will copy.
 */
export const warningTexts: Readonly<Record<string, string>> = {
  'chat.failed': 'The chat request $method has failed: $message',
  'chat.keys-not-ended': 'The S3 keys of closed accounts are not revoked yet: $problem',
  'chat.upkeep-failed': 'The upkeep of the chat has failed: $problem',
  'client.refused': 'The port $port has refused a client at $address: $reason',
  'dfs.backup-failed': 'A backup of the files has failed: $problem',
  'dfs.blob-damaged': 'The replica $blob on this disk is corrupt.',
  'dfs.blocks-unreadable': '$file has blocks that cannot be read: $blocks.',
  'dfs.compaction-failed': 'The file server could not free the space of deleted files: $problem',
  'dfs.content-unnamed': '$folder has content that belongs to no known file.',
  'dfs.corrupt-not-saved': 'The list of corrupt replicas could not be written to $file: $problem',
  'dfs.expelled': 'The file store has declared this file server down, so it joins again.',
  'dfs.files-lost': 'Files with stored content are missing in $folder: $files',
  'dfs.get-failed': 'A download has failed: $problem',
  'dfs.mark-not-written': '$file or $record could not be written: $problem',
  'dfs.names-lost': 'This node has stored content, but the file store has no names for it.',
  'dfs.other-cluster': 'The file server at $address belongs to another cluster.',
  'dfs.rot': 'The replica $blob on this disk is corrupt.',
  'dfs.scrub-failed': 'The check of the replicas on this disk has failed: $problem',
  'dfs.scrubbed': 'The check of this disk has found corruption in $damaged of $blobs replicas.',
  'dfs.store-failed': 'The file server has stopped, because its disk has failed: $problem',
  'dfs.versions-lost': 'Versions of files have no replica any more: $versions.',
  'gms.declared-dead':
    'An operator has declared $name dead. If it continues behind a partition, that causes a split brain.',
  'gms.excluded': 'The multicast group has excluded this member, so it joins again.',
  'gms.fatal': 'This member of the multicast group has stopped: $reason',
  'gms.join-failed': 'This node could not join the multicast group, and tries again: $message',
  'gms.leave-cut-short': 'The multicast group has not confirmed within $timeoutMs ms that this member leaves.',
  'gms.leave-failed': 'This member could not leave the multicast group: $message',
  'gms.slow-member': 'The member $name $problem. Check its network.',
  'gms.undecoded': 'Message $sequence from $sender cannot be decoded: $reason',
  'gms.yielded': 'This multicast group ends, and its members join the one at $to.',
  'job.failed': 'The job $job has failed: $error',
  'job.failing': 'The job $job is failing.',
  'job.hook-failed': 'The hook of the job $job has failed: $error',
  'kv.failed': 'The etcd request $method has failed: $message',
  'kv.lost': 'A lease or a lock is lost: $cause',
  'kv.renewal-failed': 'The lease $lease could not be renewed: $cause',
  'link.listener-failed': 'A listener for messages has failed: $reason',
  'network.accept-failed': 'A connection could not be accepted ($code).',
  'network.buffer-refused': 'The system has refused a socket buffer of $wantedBytes bytes ($code).',
  'network.unsealed': 'An encrypted connection with $peer has failed ($why).',
  'node.address-unwritten': 'The address of this node could not be written to $file: $problem',
  'node.advertised-bridge': 'Other hosts may not reach this node at $address: $problem',
  'node.advertised-loopback': 'Other hosts cannot reach this node at $address: $problem',
  'node.bind-needed': 'The data directory remembers a cluster. $problem',
  'node.connections-refused': 'The port $port refuses connections: $reason',
  'node.disk': 'The data disk has a problem: $problem',
  'node.http-failed': 'The request $method $url has failed: $detail',
  'node.http-unannounced': 'The other members have not learned the address of this HTTP API: $message',
  'node.join-failed': 'This node could not join, and tries again: $message',
  'node.leave-cut-short': 'The other members have not confirmed within $timeoutMs ms that this node leaves.',
  'node.limit': 'The role $role is near a limit: $reason',
  'node.name-unannounced': 'The other members have not learned the DNS name of this node: $message',
  'node.open-clients': 'The port $port is open to all clients that reach $host.',
  'node.options-unused': 'This node does not have the role $role, so it does not use these options: $options.',
  'node.peers-unreadable': 'The remembered members could not be read from $file: $problem',
  'node.peers-unwritten': 'The members could not be written to $file: $problem',
  'node.port-unannounced': 'The other members have not learned the port $port of the role $role: $message',
  'node.record-failed': 'The recording could not be written to $file: $problem',
  'node.reload-failed': 'The settings could not be read again: $message',
  'node.seeds-silent': 'No seed has let this node join: $seeds.',
  'node.stop-failed': 'Stopping $what has failed: $message',
  'node.stop-slow': 'Stopping $what takes longer than $ms ms.',
  'node.waits': 'The node cannot start yet: $message',
  'raft.check-failed': 'The comparison of the replicas of $group has failed: $problem',
  'raft.cluster-file-unreadable': 'The cluster file $file cannot be read: $problem',
  'raft.copy': 'This server of $group does not serve: $reason',
  'raft.damage': 'The data of $group on this disk is corrupt: $problem',
  'raft.entries-lost': 'Entries of the log of $group are lost: $lost.',
  'raft.fault': 'The Raft server $id has stopped: $reason',
  'raft.format-level': 'The data of $group has the format level $formatLevel now.',
  'raft.group-file-damaged': '$file is corrupt.',
  'raft.group-unsaved': 'A change of the Raft group $group is not stored yet.',
  'raft.handover-cut-short': 'This node stops before another server leads $group.',
  'raft.kept-out': '$peer cannot read the format level $formatLevel, so it gets no data of $group.',
  'raft.leader-port': 'A port of the leader of $group does not respond: $problem',
  'raft.level-not-marked': 'The format level of $group could not be written: $problem',
  'raft.limits-differ': 'The servers of $group have different limits: $reason',
  'raft.majority-away': '$group has no majority, because these servers do not respond: $missing.',
  'raft.memory-low': 'The state of $group has little memory left.',
  'raft.other-group': '$node has another Raft group $group.',
  'raft.query-failed': 'A query to the Raft server $id has failed: $problem',
  'raft.removed': 'This server was removed from $group.',
  'raft.replicas-differ': 'The replicas of $group differ: $problem',
  'raft.slow-follower': 'The server $follower of $group is slow.',
  'raft.slow-leader': 'This server was too slow to lead $group.',
  'raft.superseded': 'The data of $group is outdated: $reason',
  'raft.votes-kept': 'This node could not hand over its votes within $timeoutMs ms.',
  's3.failed': 'The S3 request $request has failed: $problem',
  'storage.damage': 'The log in $folder is corrupt, in these files: $files',
  'storage.failed': 'The log in $folder has failed: $problem',
  'storage.full': 'The disk of $folder is full.',
  'storage.no-descriptor': 'The process cannot open more files.',
  'storage.snapshot-damaged': 'The snapshot $file is corrupt.',
  'storage.state-unsaved': 'The state of the log in $folder could not be written: $problem',
  'swim.bug': 'The membership has found a bug in grp: $message',
  'swim.conflict': 'The member at $address has the name $name, too, and started earlier.',
  'swim.fault': 'The membership has a fault: $message',
  'swim.udp-silent': '$name at $address responds over TCP, but not over UDP.',
  'swim.unreached': '$name is not reached at $address.',
  'tls.other-certificate': 'The certificate of $peer is not the expected one.',
  'tls.refused': 'The TLS connection with $peer has failed ($code).',
  'tracker.damage': '$file of the tracker is corrupt.',
  'tracker.entry-refused': 'The tracker has skipped the invalid entry $key of its journal.',
  'tracker.fault': 'The tracker has stopped: $message',
  'tracker.forgetful': 'The tracker forgets its channels when it stops.',
  'tracker.journal-torn': 'The tracker has dropped $bytes bytes of an unfinished write from its journal.',
  'web.proxy-chain': 'A request from $address has passed more proxies than the $hops that this node trusts.',
};

/** The fields that can hold a sentence, which `logText` prints on a separate line. */
const sentenceFields: readonly string[] = ['message', 'problem', 'reason', 'why'];

/** Matches the names of grp's own events by their first part. */
const ownNouns = /^(?:node|swim|gms|raft|kv|chat|dfs|tracker|client|link|network|storage|tls|s3|web)\./;

/** Whether the event comes from grp itself, as opposed to a job or a user-defined role. */
export function isOwnEvent(event: string): boolean {
  return ownNouns.test(event);
}

/**
 * Formats a warning or an error as a sentence, followed by its hint on a separate line.
 *
 * Uses the event's template if the log line has all the fields that it names. Many events of grp and of jobs need no
 * template, because they carry the message of a `GrpError` or a similar text, which is then printed as it is. Anything
 * else falls back to `logText`.
 */
export function warningText(event: string, fields: LogFields): string {
  const specific = Object.hasOwn(warningTexts, event) ? [warningTexts[event] as string] : [];
  const fallbacks = isOwnEvent(event) || event.startsWith('job.') ? ['$message', '$text', '$cause', '$reason'] : [];
  const hasFields = (candidate: string): boolean =>
    [...candidate.matchAll(/\$(\w+)/g)].every(([, name = '']) => fields[name] !== undefined);
  const template = [...specific, ...fallbacks].find(hasFields);
  if (template === undefined) return logText(event, fields);

  const text = template.replaceAll(/\$(\w+)/g, (_, name: string) => safe(fields[name]));
  const hint = safe(fields['hint']);
  return hint === '' ? text : `${text}\n${hint}`;
}

/**
 * Formats any log line: first the event with its fields as `key=value`, and then each sentence and the hint on a
 * separate line.
 */
export function logText(event: string, { hint, ...others }: LogFields): string {
  const entries = Object.entries(others).filter(([, value]) => value !== undefined && value !== '');
  const sentences = entries.filter(isSentence).map(([, value]) => safe(value));
  const values = entries.filter((entry) => !isSentence(entry)).map(([key, one]) => `${key}=${safe(one)}`);
  return [safe([event, ...values].join(' ')), ...sentences, ...(hint ? [safe(hint)] : [])].join('\n');
}

/** Whether a field holds a sentence. It must contain a space, because `reason` can also be a code like `no-token`. */
function isSentence([key, value]: readonly [string, unknown]): boolean {
  return sentenceFields.includes(key) && safe(value).includes(' ');
}

/**
 * Converts a value to text that is safe to print. Names and texts can come from other nodes, so they may be very long
 * or contain terminal escape sequences.
 */
export function safe(value: unknown): string {
  return sanitizeText(typeof value === 'string' ? value : (JSON.stringify(value) ?? ''), { lengthMax: 1_024 });
}
