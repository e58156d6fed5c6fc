/** A test of a release that fails with today's packages, although no program is broken. */
export interface MeantDifference {
  /** Below `packages/`. */
  readonly file: string;
  /** Its whole title, after those of its suites, as the check prints it. */
  readonly title: string;
  /** For example, a wrong result was corrected, or the test compares texts or seeded runs. */
  readonly why: string;
}

/** The tests of the last release that may fail. They run all the same, and one that passes must leave this list. */
export const meantDifferences: readonly MeantDifference[] = [
  {
    file: 'cli/test/oldest-node.e2e.test.ts',
    title: 'on Node 20.19.0 every entry of every package can be imported, without a warning',
    why: "It reads the exports in the release's manifests, which this check removes. Today's test imports all entries.",
  },
  ...[
    'a leader whose queue keeps ageing yields, reports that it is slow, and takes over again only after five minutes',
    'a leader whose queue keeps ageing drops its queue, and tells its callers that their commands were not applied',
    'a leader whose queue keeps ageing gets the leadership back by a transfer that names it, but not by another one',
    'a leader whose queue keeps ageing yields again at once if it is elected during its rest',
    'a leader whose writers wait for each response yields if its line is slow',
    'a leader whose requests arrive slowly yields if its incoming line is full (encrypted records: false)',
    'a leader whose requests arrive slowly yields if its incoming line is full (encrypted records: true)',
  ].map((title) => ({
    file: 'raft/test/slow-server.test.ts',
    title,
    why: 'It expects a leader to yield while its calls still end in time, which deposed healthy leaders.',
  })),
  ...[
    'later versions through the HTTP API are limited, and earlier ones stay',
    'later versions through the command are limited, and earlier ones stay',
    'later versions through DfsClient are limited, and earlier ones stay',
    'concurrent puts and removals are limited, too',
    'a second time of versioning is kept like the first',
    'a point that was copied from another record erases nothing, and the next suspension sets a new one',
    'an object of S3 stays beside the later files of its name',
  ].map((title) => ({
    file: 'cli/test/dfs-versioning.e2e.test.ts',
    title: `after versioning is suspended ${title}`,
    why: 'It expects plain puts to erase versions, which also erased those that an explicit keep had asked for.',
  })),
  ...[
    'a recovery is whole or changes nothing, whichever disk call fails once',
    'a recovery is whole or changes nothing, whichever disk call is the first one on a full disk',
    'a recovery is whole or changes nothing, whichever disk call is the end of the process',
    'a recovery copies the old log if it is kept on another disk',
    'a recovery of a linked log is whole or changes nothing: killed',
  ].map((title) => ({
    file: 'raft/test/recovery-faults.e2e.test.ts',
    title,
    why: "It starts a program that imports a private name, which has moved. Today's test differs only in that import.",
  })),
  {
    file: 'node/test/damage.e2e.test.ts',
    title: 'recover keeps the content of the files that it forgets, without copying it',
    why: 'It takes each file of the directory dfs for content, but a recovery removes the new grp-store.json.',
  },
  {
    file: 'node/test/raft-survivor.e2e.test.ts',
    title: 'a recovery of a whole log keeps the content of the files, and passes all version numbers that may be lost',
    why: 'It compares the directory dfs with its kept copy, but a recovery leaves the new grp-store.json only in the copy.',
  },
  {
    file: 'node/test/added-key.e2e.test.ts',
    title: 'a cluster gets its key host by host, keeps its data, and accepts no plaintext beside the key',
    why: "It compares the text of a hint. In a program's log, that now names the option instead of the flag.",
  },
  {
    file: 'swim/test/keep-trying.test.ts',
    title: 'a join waits for its seed, says so once, and finds the seed again after it has left and returned',
    why: 'It expects two warnings for one silent seed. The second one now has the level info.',
  },
  {
    file: 'lab/test/plan-faults.test.ts',
    title: 'who is not there is no fault, and a group has no disks',
    why: 'It expects no mark for a step that names an unknown node, which hid mistyped names. The run is the same.',
  },
  {
    file: 'cli/test/replicas-differ.e2e.test.ts',
    title: 'a node whose copies differ is quarantined, is reported, and is refilled by an operator',
    why: 'It expects a replica to accept a message whose text it has falsified. The release itself refuses that, too.',
  },
];
