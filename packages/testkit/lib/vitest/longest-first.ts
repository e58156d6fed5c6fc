import { BaseSequencer, type TestSpecification } from 'vitest/node';

/**
 * The test files that take longest, in the order in which they should start. `cli/demo` stands for `cli/test/demo.*`.
 *
 * Starting them first prevents one worker from still running a long file when the others have finished. Among the e2e
 * tests, CPU-heavy files alternate with files that mostly wait, so that both cores have work and no test has to compete
 * with four busy ones. vitest can sort by the durations of an earlier run, but a fresh clone does not have those.
 */
const longest = `
  cli/every-command link/udp cli/released/released transport-udp/conformance scripts/wrong-calls
  kv-server/kv scripts/readme-programs raft/client raft/open-raft cli/demo dfs-server/open-dfs storage/badfs
  scripts/convention cli/tutorials kv-server/limits dfs/nodejs/client node/gms-founding
  scripts/options dfs/nodejs/transfer cli/system-pages chat/client console/web cli/cluster cli/departure cli/dfs
  node/damage console/console cli/operations-page dfs-server/s3 cli/job cli/contract cli/input cli/node kv-server/stores
  cli/oldest-node cli/wall-levels cli/dfs-interrupted
  cli/systems lab/raft-seeds raft/group cli/commands raft/learners raft/copies lab/ordering storage/crash
`
  .trim()
  .split(/\s+/)
  .map((name) => `/${name.replace('/', '/test/')}.`);

/** Starts the files in `longest` first, followed by the others in vitest's default order. */
export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    // oxlint-disable-next-line unicorn/no-array-sort -- vitest's own method, not that of arrays
    const others = await super.sort(files);
    const place = ({ moduleId }: TestSpecification): number => {
      const found = longest.findIndex((file) => moduleId.includes(file));
      return found === -1 ? longest.length : found;
    };
    return others.toSorted((a, b) => place(a) - place(b));
  }
}
