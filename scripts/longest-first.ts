import { BaseSequencer, type TestSpecification } from 'vitest/node';

/**
 * Files that take longest on an idle machine, those that need a processor beside those that mostly wait. They start first, so
 * that no worker has a long one left when the others have ended. The order that vitest remembers from an earlier run is
 * missing in a fresh clone.
 */
const longest = `
  cli/every-command cli/released/released scripts/wrong-calls scripts/readme-programs cli/demo cli/system-pages
  cli/example-service scripts/fresh-clone scripts/released-packages cli/tutorials scripts/convention console/web
  dfs/nodejs/client node/s3 node/planted-faults node/serf cli/dfs cli/chat cli/cluster cli/job link/udp console/console
  cli/messenger cli/gms node/raft-members transport-udp/conformance cli/oldest-node cli/input cli/contract
  cli/operations-page cli/node node/kv-stores chat/client kv-server/kv storage/badfs
  scripts/surface scripts/doc-examples raft/copies raft/verdicts raft/versions raft/group cli/commands lab/ordering
`
  .trim()
  .split(/\s+/)
  .map((name) => `/${name.replace('/', '/test/')}.`);

/** Starts the longest files first. */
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
