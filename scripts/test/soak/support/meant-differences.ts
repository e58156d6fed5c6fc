/** A test of a release that fails with today's packages, although no program is broken. */
interface MeantDifference {
  /** Below `packages/`. */
  readonly file: string;
  /** A part of its title. Undefined: the whole file. */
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
};
