/** A test of a release that fails with today's packages, although no program is broken. */
export interface MeantDifference {
  /** Below `packages/`. */
  readonly file: string;
  /** Its whole title, after those of its suites, as the check prints it. */
  readonly title: string;
  /** For example, a wrong result was corrected, or the test compares texts or seeded runs. */
  readonly why: string;
}

/**
 * By release, the later commits that have changed only texts for people. Its tests get the new words where they quote such a
 * text, and so they still run.
 */
export const rewordings: Readonly<Record<string, readonly string[]>> = {
  cd3d4ef: ['4f3743b7', 'edd0f751', '436c7920', 'ad27f6a1', '66a0b51a'],
  a8d621e: ['151cf304'],
};

/** By release, the new names of private values, so that their tests still run. Moves need no entry. */
export const renamed: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  cd3d4ef: { 'raft GroupMachine': 'ManagerMachine' },
};

/** One line of a test that differs. The test must pass with the new line, so its other checks still count. */
export interface ChangedLine {
  /** Below `packages/`. */
  readonly file: string;
  /** Stands in the file exactly once. */
  readonly before: string;
  readonly after: string;
  readonly why: string;
}

function noNumber(file: string, before: string): ChangedLine {
  const why = 'The text of a number was refused, and now counts as that number.';
  return { file, before, after: before.replace(/'\d+'/, "'soon'"), why };
}

/** The master now asks a remaining holder to read its replica, before it drops a surplus one. */
const verifiedSurplus: readonly ChangedLine[] = [
  "expect(master.of('copy')).toHaveLength(orders.length);",
  "expect(master.of('propose')[0]).toMatchObject({ command: { kind: 'drop-holder', node: 'n1', onlyExcess: true } });",
].map((before) => ({
  file: 'dfs/test/master.test.ts',
  before,
  after: `master.verified('intact'); ${before}`,
  why: 'Without a read of another replica, the master could delete the only intact one.',
}));

const withoutOrderLine: ChangedLine = {
  file: 'cli/test/dfs.e2e.test.ts',
  before: "toContain('It is the 4th of')",
  after: "toContain('dir/v.txt: version')",
  why: 'The text of a put no longer gives the place of the version, which people took for its number.',
};

/** By release. Prefer this to a meant difference if a test checks several things. */
export const changedLines: Readonly<Record<string, readonly ChangedLine[]>> = {
  '475ed8a': [withoutOrderLine],
  a8d621e: [
    ...verifiedSurplus,
    {
      file: 'core/test/http.test.ts',
      before: '(undefined as never)',
      after: '(new http.OutgoingMessage() as never)',
      why: 'Unlike Node.js, its mock returns no request.',
    },
    {
      file: 'lab/test/lease.test.ts',
      before: '[1, 4].flatMap',
      after: '[2, 3].flatMap',
      why: 'Seeds give other traces, so other ones show the stale read.',
    },
    {
      file: 'cli/test/messenger.e2e.test.ts',
      before: '[sue.ended, tom.ended])).toEqual([0, 0])',
      after: "[sue.ended, tom.ended])).toEqual([0, told(tom, 'possibly-not-delivered') ? 1 : 0])",
      why: 'If the ban arrives before the acknowledgement of a line, the exit code now says so.',
    },
  ],
  cd3d4ef: [
    ...verifiedSurplus,
    noNumber('gms/test/embedding.test.ts', "timeoutMs: '5'"),
    noNumber('messenger/test/edge.test.ts', "drainMs: '5'"),
    noNumber('ordering/test/edge.test.ts', "timeoutMs: '5'"),
    noNumber('raft/test/edge.test.ts', "propose(noBytes, { timeoutMs: '2000'"),
    noNumber('tracker/test/edge.test.ts', "timeoutMs: '9'"),
    {
      file: 'core/test/edge.test.ts',
      before: "[true, 'utf8', [], ",
      after: '[[], ',
      why: 'A boolean or a text in the place of the options was refused, and now gives a warning.',
    },
    {
      file: 'kv/test/convention.test.ts',
      before: "() => kv.put('a', '', wrong('60s')),",
      after: '',
      why: 'A text in the place of the options was refused, and now gives a warning.',
    },
    {
      file: 'kv/test/convention.test.ts',
      before: "() => kv.put('a', '😀'.slice(0, 1)),",
      after: '',
      why: 'Half of a surrogate pair in a value was refused, and is now stored as Buffer does it.',
    },
    {
      file: 'kv/test/recipes.test.ts',
      before: 'run(7_000); // the first renewal',
      after: 'run(6_500); // the first renewal',
      why: 'The renewal after a slow response came too late. The test must cut the holder off before it.',
    },
    {
      file: 'raft/test/golden/state.test.ts',
      before: "[new Map([['a', Uint8Array.of(1)]]), ",
      after: '[',
      why: 'A typed array was refused because it would be lost. It returns whole now, with format level 6.',
    },
    ...['3 of 3', '1 of 3'].map((count) => ({
      file: 'node/test/planted-faults.e2e.test.ts',
      before: `${count} servers running\\\\. `,
      after: `${count} servers running\\\\. Reads fail.* `,
      why: 'The text for people has a further sentence about reads.',
    })),
  ],
};

/** Tests of one file that differ for one reason. */
function because(why: string, file: string, ...titles: readonly [string, ...string[]]): MeantDifference[] {
  return titles.map((title) => ({ file, title, why }));
}

/** Both 0.2.0 and 0.3.0 have these tests. */
const beforeStreamsAndInstants = [
  ...because(
    'It takes the setting kv.watchersMax in a hint for a function.',
    'cli/test/error-texts.test.ts',
    'no hint that the command can print names a function',
  ),
  ...because(
    'It expects a backup to have a write that came after its start. A backup is one instant now.',
    'cli/test/s3-restore.e2e.test.ts',
    'clients know the same version ids, ETags, times and parts after a restore, and after a second one',
  ),
  ...because(
    'It expects open streams to keep /livez from responding. Streams have their own limit now.',
    'node/test/http.e2e.test.ts',
    'one connection too many is closed, and the others go on',
  ),
];

/** By release, oldest first, the tests that may fail. They run all the same, and one that passes must leave this list. */
export const meantDifferences: Readonly<Record<string, readonly MeantDifference[]>> = {
  cd3d4ef: [
    ...beforeStreamsAndInstants,
    ...because(
      'It lists the fields of the message, which has the further field invitation.',
      'chat/test/messages.test.ts',
      'RegisterRequest',
    ),
    ...because(
      'It compares the bytes of the schema, which has the further field invitation.',
      'chat/test/schema.test.ts',
      'the schema for reflection is up to date',
    ),
    ...because(
      'The first page of the help is shorter, and grp help commands has the whole list.',
      'cli/test/commands.test.ts',
      'the root page names every command, and topics explain the rest',
    ),
    ...because(
      'It expects the longest line to have exactly 80 columns.',
      'cli/test/demo-width.test.ts',
      'the story fits 80 columns, and its lines end between words',
    ),
    ...because(
      'The doctor tries 1,200 bytes instead of 1,400. A path that drops even these is a problem, not a warning.',
      'cli/test/doctor.e2e.test.ts',
      'a path that carries short datagrams alone is found',
    ),
    ...because('The doctor warns only of a smaller MTU.', 'cli/test/doctor.test.ts', 'a link of 1280 bytes: warning'),
    ...because(
      'It does not know the help topic commands.',
      'cli/test/error-texts.test.ts',
      'each command that a hint names exists',
    ),
    ...because(
      'The hint has other words. The error code and the exit code are the same.',
      'cli/test/errors.test.ts',
      'errors grp kv,list exits 2 with CLI_UNKNOWN_COMMAND',
      'errors grp zzzzzz exits 2 with CLI_UNKNOWN_COMMAND',
      'errors grp swim,members,--node,http://host/path exits 2 with CLI_VALUE',
      'errors help for what is no command is an error too',
    ),
    ...because('There are further commands.', 'cli/test/every-command.e2e.test.ts', 'the script has every command'),
    ...because(
      'It names the seed of a lesson, and another seed shows the same now.',
      'cli/test/lab.test.ts',
      'studies lab run draws one, says what each saw, and ends well because it expects the violations',
    ),
    ...because(
      'It compares the page of the release with texts for people, which have other words now.',
      'cli/test/messenger.test.ts',
      'the page of the messenger lists every command, with the text of !h',
    ),
    ...because(
      'Tables for people no longer cut names, which the next command needs.',
      'cli/test/output.test.ts',
      'tables are cut to the terminal, the widest column first',
      'tables count the columns that letters take, not their code units',
    ),
    ...because(
      'The help is shorter, and shows these flags with --all.',
      'cli/test/own-roles.e2e.test.ts',
      'the help of node start groups the flags by role',
      'the help of cluster up groups the flags by role',
    ),
    ...because(
      'It expects a line of grp top for people, which has other words.',
      'cli/test/system-pages.e2e.test.ts',
      'on hosts (needs root, ip, nft and unshare; all pages: npm run soak -- long-tests) every command of README.md does what the page says',
    ),
    ...because(
      'A PEM file in UTF-16 was refused, and is read now.',
      'cli/test/tls-settings.e2e.test.ts',
      'an authority that is UTF-16 is named, with the flag',
    ),
    ...because(
      'The line for people has other words.',
      'cli/test/top.test.ts',
      'problems stand above the table, with the time and a command to copy',
    ),
    ...because(
      'A host without a port was refused, and now gets the default port.',
      'cli/test/values.test.ts',
      'values on the command line host names no node',
    ),
    ...because(
      'The console called a cluster well while a node was not ready. It shows a notice now.',
      'console-server/test/cluster-state.test.ts',
      'a node that has just started, and an election, get some seconds; a full disk does not',
    ),
    ...because(
      'The text for people counted an unreadable file twice.',
      'console-server/test/cluster-state.test.ts',
      'files that lack copies are told',
    ),
    ...because(
      'The text for people has a further sentence about reads.',
      'console-server/test/cluster-state.test.ts',
      'a lost majority comes first: since when, how many are there, and what to do',
      'a voter whose disk was emptied does not count, and starting it does not help',
    ),
    ...because(
      'It makes up the private record of a server, which has another form now.',
      'console-server/test/cluster-ways.test.ts',
      'a server whose disk has moved is asked under the name of its new node',
    ),
    ...because(
      'It makes up the private options of the HTTP server, which have another form now.',
      'console-server/test/console.test.ts',
      'missing token: the page opens, since it holds no data, and all data is refused',
    ),
    ...because(
      'It makes up the private record of a member, which has another form now.',
      'console-server/test/console.test.ts',
      'HTTP is seven above the base port, unless a member announces another one',
    ),
    ...because(
      'Its last member never joins again, and the time without members is now an outage, too.',
      'console-server/test/incidents.test.ts',
      'the outage of a group stays in the history when the member that waited is restarted, too',
    ),
    ...because(
      'A function that takes no token warns of this option, and no longer refuses it.',
      'core/test/edge.test.ts',
      'a check of options refuses authToken',
    ),
    ...because(
      'It makes up a private Raft group, which has another form now.',
      'dfs-server/test/object-store.test.ts',
      'the count for a quota waits for a new leader',
      'if RAFT_NOT_LEADER lasts, the count fails with DFS_META_UNREACHABLE after 10 s',
      'if RAFT_NO_LEADER lasts, the count fails with RAFT_NO_LEADER after 10 s',
      'if RAFT_OVERLOADED lasts, the count fails with RAFT_OVERLOADED after 0 s',
    ),
    ...because(
      'The private forgetReplaced takes names of nodes instead of ids of servers.',
      'dfs-server/test/replaced-servers.test.ts',
      '100 replaced servers stay',
      'the oldest of more are forgotten, unless they run or belong to the group',
      'without an answer, the rest waits for the next join',
    ),
    ...because(
      'It calls the private warnOfAdvertised, which has other arguments now.',
      'host/test/advertised.test.ts',
      'a loopback address is warned of when a seed is on another host',
    ),
    ...because(
      'The text of a number was refused, and now counts as that number.',
      'host/test/edge.test.ts',
      'the function of a role refuses {"capacity":"3"}',
    ),
    ...because(
      'It calls the private functions for the identity, which have other arguments now.',
      'host/test/server-id.test.ts',
      'a server stays who it was, whatever it is called now',
      'rot in server.json is seen, and mended from the other',
      'rot in server-copy.json is seen, and mended from the other',
      'rot in both is no new server',
    ),
    ...because(
      'It makes up the private record of a server, which has another form now.',
      'kv-server/test/members.test.ts',
      'without swim, a server is alive for ten seconds after its last answer',
      'with swim, its word counts, and a suspect is still alive',
    ),
    ...because(
      'It pins the estimate of memory, which now counts long values outside the heap.',
      'kv/test/memory.test.ts',
      'the history gives way when the keys leave too little memory for it',
    ),
    ...because(
      'A PEM file in UTF-16 was refused, and is read now.',
      'node/test/options.test.ts',
      'TLS options {"tlsCert":"utf16","tlsKey":"key"} are refused: utf16 has no certificate in PEM; it is UTF-16',
    ),
    ...because(
      'It expects a comment from a PEM file in a private record, which now holds only the certificates.',
      'node/test/options.test.ts',
      'one authority for clients and for other nodes, or one for each',
    ),
    ...because(
      'The files are still refused, with other words.',
      'node/test/options.test.ts',
      'TLS options {"tlsCert":"text","tlsKey":"key"} are refused: text has no certificate in PEM',
      'TLS options {"tlsCert":"key","tlsKey":"key"} are refused: key has no certificate in PEM; it holds a private key',
      'TLS options {"tlsCert":"cert","tlsKey":"cert"} are refused: has no private key in PEM',
      'TLS options {"tlsTrust":"key"} are refused: key has no certificate in PEM',
    ),
    ...because(
      'It makes up a private Raft group, which has another form now.',
      'raft-server/test/routes.test.ts',
      'changes go through the log, and reads ask the group without an entry',
      'compare-and-set changes only the expected value; without one, only a missing key',
    ),
    ...because(
      'The option folder beside dataDir was refused, and now names the directory.',
      'raft/test/options.e2e.test.ts',
      '{"folder":"another"} is refused before anything is written',
    ),
    ...because(
      'The text of a number was refused, and now counts as that number.',
      'raft/test/options.e2e.test.ts',
      '{"timeoutMs":"2000"} is refused before anything is written',
    ),
    ...because(
      'Equal states ended an alarm about outcomes, although clients had got different results. It stays until it is cleared.',
      'raft/test/replica-check.test.ts',
      'a server returns when its whole state is equal again',
    ),
    ...because(
      'The dropped learner found no leader, so its retirement could wait for ever. The leader adds it again.',
      'raft/test/verdicts.test.ts',
      'a learner that retires may go although the leader has dropped it while it was cut off',
    ),
    ...because(
      'It calls the private Joiner, which has other arguments now.',
      'swim-server/test/joiner.test.ts',
      'a seed that answers makes it ready',
      'once joined it asks the seeds again only while nobody else is alive',
      'a node whose seeds name itself, too, is ready alone after five seconds, and goes on asking the others',
    ),
    ...because(
      'It calls the private resolveAdvertised, which has other arguments now.',
      'transport-udp/test/addresses.test.ts',
      'what peers are told is the bound address, or the first real one of the family for a wildcard',
      'what peers are told must be said when no interface has one',
    ),
  ],
  a8d621e: [
    ...beforeStreamsAndInstants,
    ...because(
      'It calls the private function beginRun, which has another result now.',
      'cli/test/backup.e2e.test.ts',
      'a restore learns of the earlier backup that the newest one has not replaced',
    ),
    ...because(
      "It reads the entries from the release's manifests, from which this check removes them. Today's version of it runs.",
      'cli/test/oldest-node.e2e.test.ts',
      'on Node 20.19.0 every entry of every package can be imported, without a warning',
    ),
    ...because(
      'It lists all routes, and the file store has four more for backups.',
      'node/test/access.e2e.test.ts',
      'each port, route and method has a row',
    ),
    ...because(
      'Proxies offer both and need HTTP/2 for gRPC. curl now gets the same responses over HTTP/2.',
      'node/test/access.e2e.test.ts',
      "a client that offers HTTP/2 and HTTP/1.1, as curl does, gets HTTP/1.1 on etcd's port",
    ),
    ...because(
      'A new group begins at format level 5, so a server that is down blocks nothing.',
      'raft/test/options.e2e.test.ts',
      'a Map waits for all servers, and then survives a snapshot of a follower',
    ),
    ...because(
      'A new group begins at format level 5.',
      'node/test/levels.e2e.test.ts',
      'a level rises at the first use, when all servers read it; then older servers get no entries',
    ),
    ...because(
      'It makes its old store as a new group, which begins at format level 5.',
      'kv-server/test/limits.e2e.test.ts',
      'a store of release 0.1.0 keeps its limits and its format level, also with a new server',
      'the limits enter the log if a server has applied entries with other ones, and that server starts again',
      'a restore writes limits to the log that were not in it, and the backup leaves the level as it is',
    ),
    ...because(
      'Without an entry, a delayed duplicate of the refused put could succeed.',
      'dfs/test/inline.test.ts',
      'the leader refuses a condition that does not hold without an entry',
    ),
    ...because(
      'Unless the server repeats its report, the replica does not count if an unheard holder has died.',
      'dfs/test/master.test.ts',
      'reports after a power failure have no copy deleted before the others have shown theirs',
    ),
    ...because(
      'It expects the suggestion of a destructive command.',
      'cli/test/errors.test.ts',
      'errors grp cluster,kil,n3 exits 2 with CLI_UNKNOWN_COMMAND',
    ),
    ...because(
      'It compares a hint, which now also says what to do with a cluster file.',
      'cli/test/foreign-flags.test.ts',
      'a hint names only a flag that the command has',
    ),
    ...because(
      'It compares a hint, which now names grp messenger.',
      'node/test/options.test.ts',
      'roles ["swim","messenger"] are refused: NODE_ROLE_UNAVAILABLE',
    ),
    ...because(
      'Health checks without Host were refused, and now get their response.',
      'node/test/http.e2e.test.ts',
      'HTTP/1.0 without a Host gets one answer in our form and the end of the connection',
    ),
    ...because(
      'It lists all fields, and the members of a room now come in pages.',
      'chat/test/messages.test.ts',
      'DescribeRoomRequest',
      'DescribeRoomResponse',
    ),
    ...because(
      "It compares today's schema with the release's .proto file, which lacks the fields for pages.",
      'chat/test/schema.test.ts',
      'the schema for reflection is up to date',
    ),
    ...because(
      "It compares today's help, which says channel, with the release's page.",
      'cli/test/messenger.test.ts',
      'the page of the messenger lists every command, with the text of !h',
    ),
    ...because(
      'Reflection left out the health service.',
      'chat/test/reflection.e2e.test.ts',
      'reflection v1 names the chat service',
      'reflection v1alpha names the chat service',
    ),
  ],
  '475ed8a': [
    ...because(
      'A corrupt or missing replica is read once, and goes only after a good one is verified.',
      'dfs/test/master.test.ts',
      'a copy from a bad source drops the source and is made from another',
      'reports that lack what the log has drop it, unless that came after the look',
      'a report of rot takes nothing away that its server finds intact, and what it finds bad goes even when the log is busy first',
      'a report of rot does not delete the copy that has replaced the bad replica, if a response of the log was lost',
      'a report of rot is checked again if the holders have changed meanwhile',
      'a surplus replica stays if the other one is corrupt',
      'a surplus replica of a server that returns to a factor of 1 counts, so that corrupt n1 loses its own',
      'a surplus replica stays if the other one is corrupt and slow to read',
    ),
    ...because(
      'A copy that has just ended needs no further read.',
      'dfs/test/master.test.ts',
      'a copy that takes long again and again is given more time, not made again and again; and counts when it is there',
    ),
    ...because(
      'A reported replica always counts. A surplus one goes after another one is verified.',
      'dfs/test/master.test.ts',
      'reports make a copy count that is wanted, and go that is not',
      'reports after a power failure have no copy deleted before the others have shown theirs',
      'reports are repeated for a holder that the master has not heard, until it is down',
      'reports are repeated for a holder that the master has not heard, until ten seconds have passed',
      'reports of two servers at once give a blob only the replicas that it lacks',
      'reports to a new master do not displace the replica of a running holder',
    ),
    ...because(
      'After a read without a result, the next holder is asked up to 50 ms later.',
      'dfs/test/master.test.ts',
      'a surplus replica stays while no holder responds, and they are asked again after a pause',
      'a surplus replica goes from another server if only the fullest one responds',
    ),
    ...because(
      'With a third server, the copy no longer goes to the server that deletes its corrupt replica.',
      'lab/test/dfs-seeds.test.ts',
      'repair without epochs loses files, and with the rule none',
    ),
  ],
};
