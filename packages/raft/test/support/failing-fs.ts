// Lets the calls of node:fs fail. Import it before @grp/storage, which keeps some of these functions when it is loaded.
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';

/** Returns the code of the error with which a call fails; undefined: it works. */
type Fault = (call: string, args: readonly unknown[]) => string | undefined;
type Call = (...args: unknown[]) => unknown;

let fault: Fault | undefined;

/** Runs `work` on a disk with this fault. */
export async function withFault<Value>(given: Fault, work: () => Promise<Value>): Promise<Value> {
  fault = given;
  return work().finally(() => void (fault = undefined));
}

function intercept(owner: object, names: string, fail: (error: Error, args: unknown[]) => unknown): void {
  const functions = owner as Record<string, Call>;
  for (const name of names.split(' ')) {
    functions[name] = new Proxy(functions[name] as Call, {
      apply(real, self, args: unknown[]) {
        const code = fault?.(name, args);
        if (code === undefined) return Reflect.apply(real, self, args);
        return fail(Object.assign(new Error(`${code}: ${name}`), { code, syscall: name }), args);
      },
    });
  }
}

const reject = (error: Error): Promise<never> => Promise.reject(error);

// Only the process fails here, not the power, so real syncs would only take time.
Object.assign(fs, { fsyncSync() {}, fdatasync: (_: number, done: Call) => process.nextTick(done) });

intercept(fs.promises, 'open mkdir rename rm unlink stat statfs readdir readFile writeFile', reject);
intercept(fs, 'open read write fstat ftruncate fdatasync', (error, args) =>
  process.nextTick(args.at(-1) as Call, error),
);
intercept(fs, 'openSync readFileSync writeFileSync renameSync fsyncSync', (error) => {
  throw error;
});
syncBuiltinESMExports();

// This comes last, because other modules are loaded during the first await.
const handle = await fs.promises.open(import.meta.filename);
await handle.close();
Object.assign(Object.getPrototypeOf(handle) as object, { sync: async () => {} });
intercept(Object.getPrototypeOf(handle) as object, 'sync', reject);
