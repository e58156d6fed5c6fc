/**
 * The unit test files that run in `npm run test:rest` rather than in `npm test`, because each takes seconds of CPU
 * time. Quicker files in the same packages cover the same subjects.
 */
export const slowFiles: readonly string[] = [
  // Many seeds of random faults
  'packages/lab/test/{seeds,dfs-seeds,gms-seeds,raft-seeds,ordering,lease,kv-reads,fault-counts,broken,sealed}.test.ts',
  'packages/dfs/test/nodejs/{store-seeds,failing-calls,two-stores}.test.ts',
  'packages/gms/test/{second-faults,socket-io-gaps,founding,load,deploys,churn,endings,kept-state,slow-members}.test.ts',
  'packages/kv/test/faults.test.ts',
  'packages/storage/test/crash.test.ts',
  'packages/chat/test/access-model.test.ts',
  'scripts/test/{state-machines,kv-once}.test.ts',
  'packages/{messenger,ordering}/test/endings.test.ts',
  'packages/messenger/test/{slow-line,crowd,groups,model,outages}.test.ts',
  'packages/jobs/test/{cluster,cost}.test.ts',
  'packages/tracker/test/restored.test.ts',
  // Long scenarios with whole Raft groups
  'packages/raft/test/{group,one-cluster,copies,descent,learners,verdicts,damage,replica-check,slow-lines,slow-server}.test.ts',
  'packages/raft/test/{last-copy,versions,two-deployments,database,key-rotation,outage}.test.ts',
  // Large content, many files, many watches, and inputs at their limits
  'packages/dfs/test/{objects,master-bad-data,balancer,rule}.test.ts',
  'packages/dfs/test/nodejs/{chain,slow-clients,slow-lines,reserve}.test.ts',
  'packages/kv/test/watch-streams.test.ts',
  'packages/memberlist-wire/test/limits.test.ts',
  'packages/swim/test/hostile-streams.test.ts',
  // The simulator and the lab, as used from the command line, the web console and the examples
  'packages/cli/test/{sim,lab}.test.ts',
  'packages/console/test/{lab,lab-answers,lab-faults}.test.ts',
  'packages/lab/test/{examples,stories,plan-faults,browser}.test.ts',
  'packages/sim/test/conformance-broken.test.ts',
];
