import { fork, type ChildProcess } from 'node:child_process';
import { fileURLToPath } from 'node:url';

const script = fileURLToPath(new URL('../../../node/test/support/nodes-process.ts', import.meta.url));
const execArgv = ['--conditions=@grp/source', '--disable-warning=ExperimentalWarning'];

/** A process with real nodes in it. */
export interface NodesProcess {
  readonly seed: string;
  /** Their addresses, in the order of the names. */
  readonly http: readonly string[];
  readonly child: ChildProcess;
  /** Ends one of its nodes as a crash would. */
  crash(name: string): void;
}

/** Starts nodes in one process. With a seed, they join its cluster. */
export async function startNodes(names: readonly string[], seed = ''): Promise<NodesProcess> {
  const child = fork(script, [seed, ...names], { execArgv });
  const reported = await new Promise<Pick<NodesProcess, 'seed' | 'http'>>((resolve, reject) => {
    child.once('message', (message) => resolve(message as Pick<NodesProcess, 'seed' | 'http'>));
    child.once('exit', (code) => reject(new Error(`the nodes ended with code ${code}`)));
  });
  return { ...reported, child, crash: (name) => void child.send({ crash: name }) };
}
