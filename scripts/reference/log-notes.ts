// What each warning and error in the log means, and what to do about it, in Markdown. log-events.ts turns this table
// into docs/reference/log-events.md. It is kept here so that it is not shipped in the `grp` command.

/** The page shows the meaning after the event's sentence from `warningTexts`. Omit it if that sentence is enough. */
type Note = readonly [action: string] | readonly [meaning: string, action: string];

const bug = 'Report it as a bug, with the log line.';
const crash = 'Restart the node or program, and report the error as a bug, with the log line.';
const replica =
  'Check the disk for errors. The repair replaces corrupt replicas by itself, but **a file is lost if it has no good replica left**. `grp dfs repair` tells you whether that has happened.';
const writable = "Check the disk's free space and permissions.";
const groupLeave =
  'Nothing if all nodes are stopping. Otherwise, check that the remaining members do not log `gms.blocked`, because they may treat the stop as a crash.';
const tags = "Shorten or remove some of the node's tags, because there is no room left in them, and restart it.";

const callback: Note = [
  'A listener or another callback of the program threw an error or rejected.',
  'Read `cause`, and fix the callback. It may not have finished its work.',
];
const stalled: Note = [
  'An operation has made no progress for five seconds, and is still waiting.',
  'Read in `message` what it waits for, and check that those nodes are running and reachable.',
];

/** The events that the clients of chat, dfs, kv and raft share, without the prefix. */
const clientNotes: Readonly<Record<string, Note>> = {
  'client-other-store': [
    'An address leads to a different store, so the client sends no requests there.',
    "Nothing behind a tunnel, or just after a restore. Otherwise, check the client's addresses. If it lasts after a restore, stop the old servers, and give the client an address of the restored store.",
  ],
  'client-slow-server': [
    'The client has switched away from a slow server.',
    "Check that server's network and load. If the log names every server in turn, check the client instead.",
  ],
  'client-store-changed': [
    'The client now uses a different store from the one that got its earlier requests.',
    'Nothing after a restore or a recovery. Otherwise, **its earlier writes are in another store**: check that all its addresses lead to the same one.',
  ],
  'client-stores-differ': [
    "One of the client's addresses leads to a different store. The client stays with its current store.",
    "Correct the address. To move the client to the other store, give it only that store's addresses and restart it. Its earlier writes stay in the current store.",
  ],
};

export const logNotes: Readonly<Record<string, Note>> = {
  ...Object.fromEntries(
    ['chat', 'dfs', 'kv', 'raft'].flatMap((prefix) =>
      Object.entries(clientNotes).map(([name, note]) => [`${prefix}.${name}`, note]),
    ),
  ),
  'callback-failed': callback,
  'chat.failed': ['The server hit an unexpected error, whose details the client does not see.', bug],
  'chat.keys-not-ended': [
    '**These keys still work.** The node retries every second.',
    'If the problem lasts, check that the file store has a leader.',
  ],
  'chat.stalled': stalled,
  'chat.upkeep-failed': [
    'A round of housekeeping failed.',
    'Nothing if it happens once, because the server retries. If it repeats, `problem` says why.',
  ],
  'client.refused': [
    'If the client is yours, correct its token, its certificate or the allowed networks: see the [reasons](../details/security.md#refusals-and-changes-in-the-log). Otherwise, nothing.',
  ],
  'dfs.backup-failed': [
    '**The backup is incomplete.** The stored files are not affected.',
    'Fix the problem and run the backup again. Keep your previous backup until then.',
  ],
  'dfs.blob-damaged': ['It was found during a transfer.', replica],
  'dfs.blocks-unreadable': [replica],
  'dfs.compaction-failed': [
    'Free some space if the disk is full, and otherwise check it for errors. The server retries by itself.',
  ],
  'dfs.content-unnamed': [
    'At its start, the server found content without a record, so a `*.log` file may be corrupt or missing.',
    "Don't delete this content, which may be a file's last copy. Run `grp dfs repair`. The server removes it once all files have their replicas.",
  ],
  'dfs.corrupt-not-saved': ['After a restart, the server may have to find the corruption again.', writable],
  'dfs.expelled': [
    'Its heartbeats did not arrive in time.',
    "Nothing if it happens once. If it repeats, check the node's network and load.",
  ],
  'dfs.files-lost': [
    'Something deleted or replaced them while the server had them open. The server copies their content from the open files to new ones.',
    "**Don't restart the node yet**, because that closes the files, and content without another replica would be lost. Stop whatever removed them, such as a cleanup job: the `*.log` files here are data. Then run `grp dfs repair`, and restart only after it reports no problem.",
  ],
  'dfs.get-failed': [
    'The client got an error or an incomplete response.',
    'Retry the download. If it fails again, check that the file servers are running, and run `grp dfs repair`.',
  ],
  'dfs.mark-not-written': [
    'These files record which store the content belongs to, and whether it must be kept.',
    "Check the disk's free space and permissions before you restart the node. The server retries by itself.",
  ],
  'dfs.names-lost': [
    'The metadata was lost or restored, or the disk comes from another store. The node keeps the content.',
    'Check that this is the right disk and cluster. **If you delete the file `dfs-names-lost`, the node deletes this content for good.** See [content without metadata](../details/cluster.md#file-content-without-metadata).',
  ],
  'dfs.other-cluster': [
    'The connection was refused.',
    'Nothing in the first seconds after you start a [fork](../details/cluster.md#cloned-machines-and-copied-disks). Otherwise, block the traffic between the two clusters.',
  ],
  'dfs.rot': ['The server reports it to the leader for repair.', replica],
  'dfs.scrub-failed': [
    'Corruption may go unnoticed until a check succeeds.',
    'Check the disk, then run `grp dfs repair` to repeat the check.',
  ],
  'dfs.scrubbed': [replica],
  'dfs.slow-server': [
    'The named file server receives its replicas later than the others.',
    'Check its network and its disk.',
  ],
  'dfs.stalled': stalled,
  'dfs.store-failed': [
    'The node stops too.',
    'Repair the disk and restart the node. If the other servers have a majority, you can [replace the disk](../cluster.md#replace-a-lost-disk) instead, but **keep the old one**, because files with no other replica depend on it. Afterwards, run `grp dfs repair`.',
  ],
  'dfs.versions-lost': [
    'After a disk was replaced, no running server has an intact copy of their content.',
    'Start the file servers that are down. **If none of them has the content, it is lost** unless you have a backup. [`grp dfs restore`](commands.md#grp-dfs-restore) repairs these versions in the running store, but can also bring back files that were deleted after the backup, so try `--dry-run` first.',
  ],
  'gms.blocked': [
    'This member cannot reach a majority of its multicast group, so it cannot deliver new messages.',
    'Repair the network, or start the missing members. If the group stays blocked, see [recover from a lost majority](../details/groups.md#recover-from-a-lost-majority). **Declare a member dead only if it has really stopped**, or you get two groups that never merge.',
  ],
  'gms.declared-dead': [
    'Make sure that the member has really stopped. **If it is still running, the two sides can diverge.**',
  ],
  'gms.excluded': [
    'The others could not reach it, or it was too slow. It misses the messages that they deliver in the meantime.',
    "Nothing if it happens once. If it repeats, check the node's network and load.",
  ],
  'gms.fatal': [crash],
  'gms.join-failed': [
    'Nothing while the cluster is starting. If the node stays unready, check the other members and the [ports](../operations.md#ports).',
  ],
  'gms.leave-cut-short': [groupLeave],
  'gms.leave-failed': [groupLeave],
  'gms.listener-failed': callback,
  'gms.slow-member': ["Check that member's network and load. If it keeps lagging, the group may exclude it."],
  'gms.stalled': stalled,
  'gms.undecoded': [
    "This member skips the message, so **its state may differ from the others'**.",
    'Make sure that all members use compatible codecs. Then restart this member while the others keep running, so that it gets their state if the group has one.',
  ],
  'gms.warning': [
    "This member's state may lack messages (`GMS_STATE_INCOMPLETE`), or a reader that nobody was using was ended (`GMS_READER_DROPPED`).",
    "Follow the hint, which usually calls for a change in the program. Don't rely on a state that is incomplete.",
  ],
  'gms.yielded': [
    'Two groups had the same name, and the other one continues with its own state.',
    'The members rejoin by themselves. **Messages that only this group delivered are not merged**, so check whether you need to send them again.',
  ],
  'job.clock-set-back': [
    'The clocks went back, so the job repeats scheduled times for which it has already run.',
    'Correct any clock that is wrong, and check whether the repeated runs do harm.',
  ],
  'job.clock-unset': ["This host's clock has not been set, so it starts no jobs.", 'Set the clock.'],
  'job.failed': [
    'An attempt failed or no host can run the job. If `job` is empty, the error concerns the scheduler or its store.',
    'Read `error`, and see whether a retry succeeded with `grp job runs`.',
  ],
  'job.failing': [
    'A run has failed and has no retries left.',
    '[Find and fix the cause](../jobs.md#when-a-job-fails-or-is-overdue). To run the job again now, use `grp job run`.',
  ],
  'job.hook-failed': [
    'You may have missed a notification about the job.',
    "Check the URL or command in `--hook`, and the job's state in `grp job ls`.",
  ],
  'job.overdue': [
    'A run is still in progress, and the next one has been waiting for a minute.',
    'Check whether the run hangs. If it can, give the job a time limit.',
  ],
  'job.taken-over': [
    'Another host crashed, hung or was cut off during a run, so this host starts the run again.',
    'Check the other host. Part of the work may be done twice.',
  ],
  'kv.failed': ['The server hit an unexpected error, whose details the client does not see.', bug],
  'kv.log-lines-dropped': [
    "The store's thread logged faster than the program took the lines, so `count` lines were dropped.",
    "Look for code that blocks the program's event loop. Stored data is not affected.",
  ],
  'kv.lost': [
    'Keys that belong to the lease are deleted when it expires, so **another process may hold the lock now**.',
    'The program must stop the work that the lock protected. Check for an outage or a blocked event loop, and consider a longer `ttlMs`.',
  ],
  'kv.release-failed': [
    'The client could not release a lock or a lease. It retries until it is closed.',
    'Usually nothing. At worst, other processes wait until the lease expires.',
  ],
  'kv.renewal-failed': [
    'The lease expires unless a later renewal succeeds in time.',
    'If it repeats, check that the store is reachable and has a leader.',
  ],
  'kv.shared': [
    'Several processes share one store. Either their options differ, or this process cannot take the store over.',
    'Give all processes the same options, or fix the problem in `reason`.',
  ],
  'kv.stalled': stalled,
  'kv.thread-ended': [
    "The store's thread ended unexpectedly, for example because it ran out of memory.",
    'Fix the cause and open the store again. Acknowledged writes are still on disk.',
  ],
  'kv.waiting': [
    'The store has not opened yet, usually because it lacks a majority.',
    'Start the other servers, or fix the problem in `reason`.',
  ],
  'link.listener-failed': ['Fix the listener in your program.'],
  'log.dropped': [
    "The log's destination was too slow, so `count` lines were dropped.",
    'Check the disk or the program that [receives the log](../monitoring.md#logs-and-log-rotation). Stored data is not affected.',
  ],
  'maelstrom.dropped': [
    "The lab's Maelstrom adapter ignored a line that was not a valid message for this node.",
    'Check what writes to its standard input.',
  ],
  'messenger.agreement-failed': ['The key agreement of a messenger group stopped after an unexpected error.', crash],
  'messenger.listener': callback,
  'messenger.view': [
    "The messenger could not apply a group's new list of members.",
    'Leave the group and join it again. If it repeats, report it as a bug.',
  ],
  'network.accept-failed': [
    'If the code is `EMFILE` or `ENFILE`, raise the limit on open files. Otherwise, act only if it repeats.',
  ],
  'network.buffer-refused': [
    'The socket still works, but may drop datagrams under load.',
    "Raise the system's limit for socket buffers, or lower the setting `socketBufferBytes`.",
  ],
  'network.listener-failed': callback,
  'network.unsealed': [
    'For `no-key`, check that the peer is yours, and only then give it the [cluster key](../security.md#set-up-a-cluster-key). If `altered` repeats, find out what interferes with the traffic.',
  ],
  'node.address-unwritten': ['The node may choose a different address at its next start.', writable],
  'node.advertised-bridge': [
    '[Set an address](../operations.md#addresses) that the other hosts can reach, with `--bind` or `--advertise`.',
  ],
  'node.advertised-loopback': [
    'Nothing if all nodes run on this host. Otherwise, [set an address](../operations.md#addresses) that the other hosts can reach.',
  ],
  'node.bind-needed': [
    'Nothing if the node is now meant to run alone. Otherwise, restart it with [`--bind`](../operations.md#addresses).',
  ],
  'node.catching-up': [
    '`openNode` has waited for a minute, because the node is still receiving data from the others.',
    'Wait. A node with a new disk is ready once it has its replicas of the files.',
  ],
  'node.connections-refused': [
    'Look for clients that leave connections open, or raise the [limit](../limits.md#limits-and-capacity).',
  ],
  'node.disk': [
    'The state `low` is a warning. With `full` or `failing`, the node is not ready.',
    "Free some space, but don't delete the node's data to make room. The node recovers by itself once the disk does, unless a failed write has stopped it. Before you [replace a failing disk](../cluster.md#replace-a-lost-disk), **make sure that the other servers have a majority and a copy of its data**.",
  ],
  'node.failed': [
    'The node is stopping because of a fatal error.',
    'Look up the `code`, and read the errors just before this line. Fix the cause, then restart the node with the same data directory.',
  ],
  'node.http-failed': [
    'A route hit an unexpected error.',
    'If the route belongs to a role of your own, fix it. Otherwise, report it as a bug, with the log line.',
  ],
  'node.http-unannounced': ['The consoles of other nodes may not show this node.', tags],
  'node.join-failed': [
    'Read `message`. If the node stays alone, check `--join`, the cluster key and the [ports](../operations.md#ports).',
  ],
  'node.leave-cut-short': [
    'Nothing. The others may treat the stop as a crash, which is normal when all nodes stop together.',
  ],
  'node.limit': [
    "Delete what you don't need, or raise the [limit](../limits.md#limits-and-capacity) before requests are refused.",
  ],
  'node.name-unannounced': ['The web pages of other nodes use its IP address instead.', tags],
  'node.not-ready': [
    'The node was ready, but now the roles in `reason` are not.',
    'Nothing if `node.ready` follows soon. Otherwise, run `grp node status` and fix what it reports.',
  ],
  'node.open-clients': [
    '`--allow` does not cover this port.',
    '[Restrict it](../security.md#networks) with `--allow-clients`, unless it is meant to be public.',
  ],
  'node.options-unused': ['Add the role, or remove the options.'],
  'node.peers-unreadable': [
    'The node starts without them.',
    'Nothing if it joins through its seeds. Otherwise, give it `--join`.',
  ],
  'node.peers-unwritten': ['After a restart, the node may need its seeds to find the cluster.', writable],
  'node.port-unannounced': [tags],
  'node.ready': [
    'The node is ready again. This is a warning only after a `node.not-ready` warning, so that a log of warnings shows when the problem ended.',
    'Nothing.',
  ],
  'node.record-failed': [
    'The recording has ended, but the node keeps running.',
    'To record again, fix the problem and restart the node. **The restart overwrites the file**, so copy it first if you need it.',
  ],
  'node.reload-failed': [
    'The node keeps running, but part of the reload did not take effect.',
    'Fix the problem and reload again. **If you were withdrawing a key, a token or a certificate, it may still work.**',
  ],
  'node.seeds-silent': [
    'Nothing if the seeds are still starting. Otherwise, [check `--join` and the network](../troubleshooting.md#none-of-the-seeds-responded).',
  ],
  'node.stop-failed': [
    'The shutdown continues with the next step.',
    'Read `message`, and check the log of the next start.',
  ],
  'node.stop-slow': [
    'The shutdown continues without waiting for it.',
    'Nothing if it happens once. If it repeats, check whether the disk or the named part hangs.',
  ],
  'node.waits': [
    'It retries for a limited time.',
    'Nothing while the host is booting. Otherwise, provide the address, name or disk that it is waiting for.',
  ],
  'ordering.excluded': [
    'A new view no longer contains this member, so its waiting calls fail.',
    'Nothing if you removed it on purpose. Otherwise, find out why your membership source dropped it.',
  ],
  'ordering.failed': ['The ordering has stopped after an unexpected error.', crash],
  'ordering.listener': callback,
  'ordering.stalled': stalled,
  'ordering.undecoded': [
    'A message could not be decoded, so **this member skipped it**. Only the first such message is logged.',
    'Make sure that all members use compatible codecs.',
  ],
  'ordering.warning': [
    'The members disagree about a view or the settings. **They may hang, or deliver in different orders.**',
    'Give all members the same list and settings.',
  ],
  'raft.change': [
    "The group's servers were changed as requested, but the result has a drawback.",
    'Read `message`, and check that the group has the voters you intended.',
  ],
  'raft.check-failed': ['While it fails, replicas that differ go unnoticed.', bug],
  'raft.cluster-file-unreadable': [
    'The node keeps the addresses that it last read.',
    'Correct the file or its permissions. The node reads it again by itself.',
  ],
  'raft.copy': [
    'Its data directory is a copy, or belongs to a cluster with a different label.',
    'Follow the steps in `reason`. See [cloned machines and copied disks](../details/cluster.md#cloned-machines-and-copied-disks).',
  ],
  'raft.damage': [
    "Read the hint. If it says that a new snapshot replaces the data, **don't restart the server until that snapshot is written**, because the only good copy here is in memory. Check the disk, and whether another program changes these files. **If this is the only voter, check your latest writes** and take a backup.",
  ],
  'raft.entries-lost': [
    'The server waits for another one to supply them.',
    'Start all other servers of the group. **If none has the entries, those writes are lost**: [recover from the corrupt log](../details/backup.md#recover-from-a-corrupt-log).',
  ],
  'raft.error': [
    'A Raft server or client had an error that it could not return to a caller, such as an exception in a listener or a failed snapshot.',
    'Look up the `code`, and read `cause`. If one of your callbacks threw, fix it. While snapshots fail, the log keeps growing, so watch the free space.',
  ],
  'raft.fault': [
    'The usual causes are a disk error and an exception in the state machine.',
    'Fix the cause, then restart with the same data directory. The group keeps working if it still has a majority.',
  ],
  'raft.format-level': [
    'Nothing, unless you plan to downgrade. You then need a release that reads this [format level](../upgrading.md#format-levels).',
  ],
  'raft.group-file-damaged': [
    'The server ignores the file, and learns its content again from the other servers.',
    'Check the disk for errors. The file needs no repair. **If this server had logged `raft.superseded`, stop it**, because the file recorded that it must not serve.',
  ],
  'raft.group-unsaved': ['The disk is full.', 'Free some space. The server continues by itself.'],
  'raft.handover-cut-short': [
    'Requests pause until the others elect a leader.',
    'Nothing. No acknowledged write is lost.',
  ],
  'raft.history-dropped': [
    'A server is short of memory, so the leader has **permanently dropped old history** to make room.',
    'To keep more history, delete data or give that server [more memory](../limits.md#memory).',
  ],
  'raft.kept-out': [
    'The group has one working replica fewer.',
    '[Upgrade](../upgrading.md#rolling-upgrade) that server.',
  ],
  'raft.leader-port': [
    'Raft reaches the leader, but requests to this port do not.',
    'Open the [port](../operations.md#ports), or choose another leader with `grp raft transfer`.',
  ],
  'raft.level-not-marked': [
    'The mark on disk keeps an older release from opening data that it cannot read.',
    "Check the disk's free space and permissions, and don't downgrade in the meantime. The server retries by itself.",
  ],
  'raft.limits-differ': [
    'This server uses the limits in the log instead of its own.',
    'Nothing while you are [changing a limit](../limits.md#change-a-limit). Otherwise, give all servers the same limits.',
  ],
  'raft.majority-away': [
    'The group accepts no writes.',
    'Start these servers with their disks, and nothing is lost. Only if the disks are gone for good, [recover from quorum loss](../backup.md#recover-from-quorum-loss), which **can lose acknowledged writes**.',
  ],
  'raft.memory-low': [
    'When it runs out, writes that add data are refused.',
    'Delete data, or give the server in the hint [more memory](../limits.md#memory).',
  ],
  'raft.not-ready': [
    'A server that your program opened is still not ready.',
    'Read the reason in `message`, or call `server.notReady()` for the current one.',
  ],
  'raft.other-group': [
    'The two groups have the same name, but never mix their data. The level is `error` if this server does not serve because of a conflict.',
    "**Both groups may hold writes**, so don't delete either directory. Follow the hint, and see [split brain](../cluster.md#split-brain-when-two-groups-meet).",
  ],
  'raft.query-failed': [
    'The client gets the error, and the server keeps running.',
    'Fix the query, or the `query` function of your state machine.',
  ],
  'raft.removed': [
    'It no longer votes or receives entries.',
    'Nothing if you meant to remove it. Otherwise, run the commands in the hint to add it again.',
  ],
  'raft.replicas-differ': [
    '**Some servers may have returned wrong data.** If `isAside` is true, this server is quarantined.',
    '[Find out which replica is right](../details/raft.md#replicas-check-each-other) before you discard anything, because the majority can be wrong. Then run `grp raft refill` on the wrong one, or replace it if it runs in a program.',
  ],
  'raft.servers-differ': [
    'The option `servers` does not match the servers that the group really has.',
    'Correct the option, or change the group with `server.change`. Editing the option alone does not change a group.',
  ],
  'raft.slow-follower': ['It stores entries seconds later than the others.', 'Check its network and its disk.'],
  'raft.slow-leader': ['It lets other servers lead for at least five minutes.', 'Check its network, disk and CPU.'],
  'raft.stalled': stalled,
  'raft.superseded': [
    'A group that was restored or recovered from this one has replaced it, or this restored group has found its original at work, so this server stays stopped.',
    "**This directory may hold writes that the other group lacks**, so don't delete it. To join that group, [set it aside](../cluster.md#split-brain-when-two-groups-meet) with the exact command in `reason`, which keeps any stored files that the group still needs.",
  ],
  'raft.voters-missing': [
    'Some voters have not responded for 30 seconds, and the option `servers` keeps the group from shrinking.',
    'Start them, or remove them with `server.change` before you restart another server.',
  ],
  'raft.votes-kept': [
    'A Raft group may still need this node for its majority.',
    '**Keep its data directory**, and check the voters with `grp raft status` before you stop another node.',
  ],
  's3.failed': [
    'The client got `InternalError`.',
    'Retry the request. If `problem` does not point to a fault in the cluster, report it as a bug.',
  ],
  'storage.damage': [
    'This was found when the log was opened. If `isUncertain` is true, entries may be missing at its end, which a power cut can also cause.',
    'Check the disk. Raft repairs the log from the other servers. **Without another copy, writes may be lost**: see [corrupt logs](../details/backup.md#recover-from-a-corrupt-log).',
  ],
  'storage.failed': [
    'After a disk error, the log accepts no more writes, and the Raft server that uses it stops.',
    'Repair the disk and restart the node. The log then returns all acknowledged data, or reports what is corrupt. If the other servers have a majority, you can [replace the disk](../cluster.md#replace-a-lost-disk) instead. **Keep the disk if it has the only copy of the log or of a stored file**: without it, you can only [restore a backup](../backup.md#restore).',
  ],
  'storage.full': [
    'The log cannot allocate its next file, so writes may be refused.',
    "Free some space, but don't delete the log's files. The log continues by itself.",
  ],
  'storage.listener-threw': callback,
  'storage.no-descriptor': [
    'The log waits until it can.',
    'Raise the limit with `ulimit -n`, or with `LimitNOFILE` in systemd. Both take effect only when you restart the process.',
  ],
  'storage.snapshot-damaged': [
    'The log does not use it.',
    'Check the disk. A Raft server can get the state from the others. **If there is no other copy**, you may have to [restore a backup](../details/backup.md#recover-from-a-corrupt-log).',
  ],
  'storage.state-unsaved': [
    'This happened while the log was closing. The previous state is still valid, and no entry is lost.',
    writable,
  ],
  'swim.bug': ['The member has stopped.', crash],
  'swim.conflict': ['This member has stopped.', 'Give each node its own `--name`, then start this one again.'],
  'swim.fault': [
    'A listener threw (`SWIM_LISTENER`), a reserved tag was ignored (`SWIM_TAG_RESERVED`), or the cleanup at a stop failed (`SWIM_RELEASE`).',
    'Fix the listener or rename the tag. A failed cleanup needs no action unless it repeats.',
  ],
  'swim.join-failed': [
    'A member that your program opened could not join, and tries again.',
    'Read `message`. If the member stays alone, check its seeds and its key.',
  ],
  'swim.stalled': stalled,
  'swim.udp-silent': [
    'Events and queries do not reach it.',
    'Allow UDP to its [port](../operations.md#ports) in both directions.',
  ],
  'swim.unreached': [
    'The other members list it as down.',
    'Make it advertise an [address](../operations.md#addresses) that they can reach, and allow UDP and TCP to its port.',
  ],
  'tls.other-certificate': [
    'Its fingerprint differs from the pinned one, so the connection was refused.',
    'If you replaced the certificate, update the fingerprint. Otherwise, **someone may be impersonating the server**.',
  ],
  'tls.refused': [
    "Check that the server uses [TLS](../security.md#tls-and-mtls), that its certificate is valid for this name, and that each side trusts the other's certificate.",
  ],
  'tracker.damage': ['Check the disk, and read the hint. If the tracker has written the file again, nothing is lost.'],
  'tracker.entry-refused': [
    "What the entry described is missing from the tracker's state.",
    'If the key names a channel, nobody can use that name until you run `grp tracker drop`. Then create the channel again, with its rules, bans and roles.',
  ],
  'tracker.fault': [
    'A node stops with its tracker.',
    'Fix the problem in `message`, such as a disk error, and restart.',
  ],
  'tracker.forgetful': [
    'The node has no data directory.',
    'Nothing for a test. Otherwise, add `--data-dir` before you set up channels, because the restart loses them.',
  ],
  'tracker.journal-torn': ['This is normal after a crash or a power cut.', 'Nothing.'],
  'tracker.listener': callback,
  'tracker-client.bug': ['The tracker client has stopped after an unexpected error.', crash],
  'tracker-client.listener': callback,
  'tracker-client.lost': [
    'The client has lost its connection to the tracker, and tries to reconnect.',
    'Nothing if `tracker-client.back` follows, at the level `info`. Otherwise, check the tracker and the network.',
  ],
  'tracker-client.stalled': stalled,
  'udp.listener': callback,
  'udp.stalled': stalled,
  'udp.warning': [
    'The socket cannot send to an address, and drops those datagrams.',
    'Use a port above 0, and an address of the same IP family as `bind`.',
  ],
  'web.proxy-chain': [
    'If there really are more proxies, all visitors share one rate limit.',
    'If the address belongs to a proxy of yours, set `host.webProxyHops` to the number of your proxies. **If you set it too high, visitors can forge their address.** If the address is not a proxy of yours, do nothing.',
  ],
};
