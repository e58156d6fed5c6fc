/**
 * The test files that only `npm run soak -- long-tests` runs, because they are slow and rarely fail. `.ci/run` covers
 * the same subjects with quicker tests.
 */
export const longFiles: readonly string[] = [
  // Statistics of simulated runs
  'packages/lab/test/{faults,detection,swim-outages,gms-levels-rates,gms-founding,gms-path,moves}.test.ts',
  'packages/lab/test/dfs-departure.test.ts',
  'packages/lab/test/{studies,maelstrom}.test.ts',
  // Groups of 25 servers, and local clusters of several sizes
  'packages/raft/test/large-groups.test.ts',
  'packages/cli/test/cluster-sizes.e2e.test.ts',
  // Many thousands of hostile messages
  'packages/swim/test/hostile-datagrams.test.ts',
  'packages/tracker/test/fuzz.test.ts',
  // Tests that the checkers detect deliberately planted bugs
  'packages/lab/test/raft-broken.test.ts',
  // Real processes that are killed, frozen, restored or given a failing disk
  'packages/cli/test/{chat-disk,chat-rot,dfs-power-cut,dfs-recovery,gms-storm,raft-recovery,s3-restore}.e2e.test.ts',
  'packages/cli/test/{access-failures,messenger-alone,messenger-faults,messenger-page,store-faults}.e2e.test.ts',
  'packages/gms/test/socket-io-faults.e2e.test.ts',
  'packages/dfs/test/nodejs/{badfs,processes}.e2e.test.ts',
  'packages/node/test/{dfs-departure,jobs-blocking,raft-rolling}.e2e.test.ts',
  'packages/storage/test/folder-lock.e2e.test.ts',
  // The console's history of a crash during a real network cut
  'packages/cli/test/console-history.e2e.test.ts',
  // Each command that changes data, while a server is down
  'packages/cli/test/one-server-down.e2e.test.ts',
  // Five processes of one system, and three servers with planted faults or changing members
  'packages/cli/test/{chat,gms,messenger,bench-swim}.e2e.test.ts',
  'packages/node/test/{planted-faults,raft-members}.e2e.test.ts',
  // Nodes whose replicas differ, or whose state machine gets a new version
  'packages/cli/test/replicas-differ.e2e.test.ts',
  'packages/node/test/own-role-versions.e2e.test.ts',
  // Other programs: Serf, Patroni, the messages of Maelstrom, and a terminal
  'packages/node/test/serf.e2e.test.ts',
  'packages/cli/test/{patroni,messenger-terminal}.e2e.test.ts',
  'packages/lab/test/maelstrom.e2e.test.ts',
  // Every fault button and shared link of the lab, in every lesson
  'packages/console/test/lab-every-{button,link}.test.ts',
  // Pages in a browser
  'packages/console/test/{course,outages,relay}.e2e.test.ts',
  'scripts/test/site.e2e.test.ts',
  // The whole site, with the API reference
  'scripts/test/site-api.e2e.test.ts',
  // An object of 10,000 parts
  'packages/dfs-server/test/s3-large.e2e.test.ts',
  // pnpm and turbo in a copy of the repository
  'scripts/test/fresh-clone.e2e.test.ts',
  // Each library as a package of its own, with the apps in examples/, a strict compiler and a bundler
  'scripts/test/released-packages.e2e.test.ts',
];
