import { spawn } from 'node:child_process';

/** Runs a program with the flags of this process, passes signals on, and returns its exit code. */
export function runProgram(file: string, args: readonly string[]): Promise<number> {
  const child = spawn(process.execPath, [...process.execArgv, file, ...args], { stdio: 'inherit' });
  let interrupted: number | undefined;
  const forward = (signal: NodeJS.Signals): void => {
    interrupted = signal === 'SIGINT' ? 130 : 143;
    child.kill(signal);
  };
  process.on('SIGINT', forward).on('SIGTERM', forward);
  return new Promise((resolve, reject) => {
    child.on('error', reject);
    child.on('close', (code) => {
      process.off('SIGINT', forward).off('SIGTERM', forward);
      resolve(interrupted ?? code ?? 1);
    });
  });
}
