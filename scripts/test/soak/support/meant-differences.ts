/** A test of a release that fails with today's packages, although no program is broken. */
interface MeantDifference {
  /** Below `packages/`. */
  readonly file: string;
  /** A part of its own title, without that of its suite. Undefined: the whole file. */
  readonly title?: string;
  /** For example, a wrong result was corrected, or the test compares texts or seeded runs. */
  readonly why: string;
}

/**
 * By release, the later commits that have changed only texts for people. Its tests get the new words where they quote such a
 * text, and so they still run.
 */
export const rewordings: Readonly<Record<string, readonly string[]>> = {
  cd3d4ef: ['4f3743b7', 'edd0f751', '436c7920', 'ad27f6a1', '66a0b51a'],
};

/** Tests with one reason. Each is a file, or a file and parts of titles. */
function because(why: string, ...tests: readonly (string | readonly [string, ...string[]])[]): MeantDifference[] {
  return tests.flatMap((one) =>
    typeof one === 'string' ? { file: one, why } : one.slice(1).map((title) => ({ file: one[0], title, why })),
  );
}

/** By release, the tests that `soak -- release` leaves out. */
export const meantDifferences: Readonly<Record<string, readonly MeantDifference[]>> = {
  '508310f': [
    {
      file: 'kv/test/recipes.test.ts',
      title: 'a job says at once that its own process holds its name',
      why: 'This refusal broke programs of b3ef1ef1, whose locks end. The job waits again, and warns.',
    },
    {
      file: 'jobs/test/schedule.test.ts',
      title: 'has the times that the clocks of',
      why: 'The times in the hour that the clocks skip or repeat were not those of cron.',
    },
    {
      file: 'lab/test/broken.test.ts',
      title: 'plain SWIM without suspicion declares healthy members down',
      why: 'It counts the wrong verdicts of seeded runs, and there are fewer.',
    },
    {
      file: 'transport-udp/test/sealed-streams.test.ts',
      title: 'do not take what was said before',
      why: 'It waits for the end of a replayed stream at the program. With TLS, the program never learns of this stream.',
    },
    {
      file: 'transport-udp/test/sealed-streams.test.ts',
      title: 'cut plaintext off',
      why: 'It expects a handshake to end in one turn of the event loop. That of TLS has a third message.',
    },
    { file: 'dfs/test/readme.test.ts', title: 'the README lists every setting', why: 'There are more settings.' },
    {
      file: 'swim/test/node-readme.test.ts',
      title: 'the settings in the README are those',
      why: 'There are more settings.',
    },
  ],
  ceb86d0: [
    {
      file: 'cli/test/oldest-node.e2e.test.ts',
      why: 'It installs and packs the release, in the folder of these tests.',
    },
    {
      file: 'node/test/peer-channel.e2e.test.ts',
      title: 'another key or none reads nothing',
      why: 'A failed answer has the further field status.',
    },
    {
      file: 'raft/test/votes.test.ts',
      why: 'It imports a private function, whose rule is now a part of the one judgement in @grp/core.',
    },
    {
      file: 'tracker/test/readme.test.ts',
      title: 'every command and notice has a row in PROTOCOL.md',
      why: 'It reads the page of the release, and there are further optional fields and a further command.',
    },
    {
      file: 'console-server/test/cluster-ways.test.ts',
      title: 'an older release that cannot send its documents together',
      why: 'It makes up a private record, which now has the HTTP status as a field and not only in its text.',
    },
    {
      file: 'host/test/raft-readiness.test.ts',
      title: 'a server that is no member is not ready, and says what to do',
      why: 'The advice for a removed server was to give up its data. It now names the command that adds it again.',
    },
    { file: 'host/test/unprotected-ports.test.ts', why: 'It imports a private value, which is in another file now.' },
    { file: 'node/test/options.test.ts', why: 'It imports a private value, which is in another file now.' },
    { file: 'raft/test/client-session.test.ts', why: 'It imports a private class, which now has a file of its own.' },
    { file: 'chat/test/message-ids.test.ts', why: 'It imports a private class, which now has a file of its own.' },
    {
      file: 'chat/test/reflection.e2e.test.ts',
      title: 'is found with its schema',
      why: 'It counts the methods of the service, and there is one more.',
    },
    {
      file: 'chat/test/messages.test.ts',
      why: 'It looks up a private table of methods in the generated code of the release, and there is one more method.',
    },
    {
      file: 'cli/test/messenger.test.ts',
      title: 'the page of the messenger lists every command',
      why: 'It reads the page of the release, and there are further commands.',
    },
    { file: 'chat/test/schema.test.ts', why: 'It compares the bytes of the schema, which has a further method.' },
    {
      file: 'cli/test/precedence.test.ts',
      title: 'the config file',
      why: 'It calls a private function, which now also takes the sections of roles and returns them.',
    },
    {
      file: 'cli/test/s3-model.test.ts',
      title: 'a parameter or header that the model does not have yet is refused',
      why: 'Reads ignore unknown parameters again, as S3 and 508310f0 do.',
    },
    {
      file: 's3/test/requests.e2e.test.ts',
      title: 'neither deletes nor creates a bucket',
      why: 'CreateBucket takes BucketOwnerEnforced again, which is the default of AWS.',
    },
  ],
  cd3d4ef: [
    ...because(
      'It imports a private name, which has moved or was merged with another one.',
      ...['commands', 'contract.e2e', 'doctor', 'doctor.e2e', 'output', 'top-source.e2e'].map(
        (name) => `cli/test/${name}.test.ts`,
      ),
      ...[
        'advertised',
        'departure',
        'lineage',
        'raft-plaintext',
        'raft-readiness',
        'reload',
        'server-id',
        'transfer',
      ].map((name) => `host/test/${name}.test.ts`),
      'console-server/test/cluster-state.test.ts',
      'raft/test/identity.test.ts',
    ),
    ...because(
      'It builds a server from parts of the low-level @grp/raft/protocol. The changelog names their successors.',
      ...['budget', 'copies', 'group', 'learners', 'replica-check', 'restoring', 'verdicts', 'versions'].map(
        (name) => `raft/test/${name}.test.ts`,
      ),
    ),
    ...because(
      'It makes up the arguments of a private function or class, which are different now.',
      ['console-server/test/cluster-ways.test.ts', 'a server whose disk has moved is asked'],
      ['console-server/test/console.test.ts', 'missing token: the page opens', 'HTTP is seven above the base port'],
      ['dfs-server/test/object-store.test.ts', 'the count for a quota waits', 'lasts, the count fails with'],
      'dfs-server/test/replaced-servers.test.ts',
      'kv-server/test/members.test.ts',
      [
        'raft-server/test/routes.test.ts',
        'changes go through the log, and reads ask',
        'compare-and-set changes only the expected value; without one',
      ],
      [
        'swim-server/test/joiner.test.ts',
        'a seed that answers makes it ready',
        'once joined it asks the seeds again',
        'a node whose seeds name itself, too',
      ],
      [
        'transport-udp/test/addresses.test.ts',
        'is the bound address, or the first real one',
        'must be said when no interface has one',
      ],
    ),
    ...because(
      'It expects the refusal of a harmless value, such as the text of a number. The value is accepted now.',
      ['cli/test/values.test.ts', 'host names no node'],
      ['cli/test/tls-settings.e2e.test.ts', 'an authority that is UTF-16'],
      ['core/test/edge.test.ts', 'false, the name of a signal and an event stand for', 'refuses authToken'],
      ['gms/test/embedding.test.ts', 'wrong arguments fail at the call, and the group goes on'],
      ['host/test/edge.test.ts', 'refuses {"capacity":"3"}'],
      ['kv/test/convention.test.ts', 'a wrong value is refused at the call, and nothing is stored'],
      ['messenger/test/edge.test.ts', 'wrong values fail at the call, errors of listeners'],
      ['node/test/options.test.ts', 'utf16 has no certificate'],
      ['ordering/test/edge.test.ts', 'wrong values fail at the call, and the member goes on'],
      ['raft/test/edge.test.ts', 'wrong values fail at the call, and the server goes on'],
      ['raft/test/golden/state.test.ts', 'a state is refused if a part would be lost'],
      ['raft/test/options.e2e.test.ts', '{"timeoutMs":"2000"} is refused', '{"folder":"another"} is refused'],
      ['tracker/test/edge.test.ts', 'a wrong command fails at the call, and changes nothing'],
    ),
    ...because(
      'It compares a text for people, which has other words now.',
      ['cli/test/demo-width.test.ts', 'the story fits 80 columns'],
      ['cli/test/error-texts.test.ts', 'each command that a hint names exists'],
      [
        'cli/test/errors.test.ts',
        'grp kv,list exits',
        'grp zzzzzz exits',
        'http://host/path exits',
        'help for what is no command',
      ],
      ['cli/test/messenger.test.ts', 'the page of the messenger lists every command'],
      ['cli/test/own-roles.e2e.test.ts', 'groups the flags by role'],
      ['cli/test/system-pages.e2e.test.ts', 'every command of README.md does what the page says'],
      ['node/test/planted-faults.e2e.test.ts', 'a log without a leader, and a lost majority'],
      ['cli/test/top.test.ts', 'problems stand above the table'],
      ['node/test/options.test.ts', 'has no certificate in PEM', 'has no private key in PEM'],
    ),
    ...because(
      'It compares the schema of the chat, which has a further field for invitations.',
      ['chat/test/messages.test.ts', 'RegisterRequest'],
      'chat/test/schema.test.ts',
    ),
    {
      file: 'console-server/test/incidents.test.ts',
      title: 'the outage of a group stays in the history when the member that waited',
      why: 'Its last member never joins again, and the time without members is now an outage, too.',
    },
    {
      file: 'cli/test/every-command.e2e.test.ts',
      title: 'the script has every command',
      why: 'There are further commands.',
    },
    {
      file: 'cli/test/lab.test.ts',
      title: 'lab run draws one, says what each saw',
      why: 'It names the seed of a lesson. Seeded runs have changed, and another seed shows the same.',
    },
    {
      file: 'kv/test/memory.test.ts',
      title: 'the history gives way when the keys leave too little memory',
      why: 'It pins the estimate of memory, which now counts long values outside the heap.',
    },
    {
      file: 'kv/test/recipes.test.ts',
      title: 'a holder counts the time of its lease from the request for it',
      why: 'The renewal after a slow response came too late. Now it comes before the test cuts the holder off.',
    },
    {
      file: 'node/test/options.test.ts',
      title: 'one authority for clients and for other nodes',
      why: 'It expects a comment from a PEM file in a private record, which now holds only the certificates.',
    },
  ],
};
