// The work of `grp kv lock` and `grp kv elect`: they take a lock, run a child process while they hold it, and stop
// that process if the lock is lost.
//
// A lock is lost unless it is renewed within its TTL. Its "fencing token" is higher for each new holder, so that other
// systems can reject the writes of a former holder.
import { once } from 'node:events';
import type { Kv, KvLock } from '@grp/kv';
import type { GlobalFlags } from '../../frame/base.ts';
import { duration } from '../../frame/flags.ts';
import { startGuarded } from '../../frame/guarded-command.ts';
import { outputClosed } from '../../frame/pipes.ts';
import { KvCommand } from './base.ts';

/**
 * The time between SIGTERM and SIGKILL after a lock is lost, as a fraction of the lock's TTL. The holder considers its
 * lock lost a tenth of the TTL before the servers can give it to another process. The child gets half of that margin to
 * exit by itself: 500 ms with a TTL of 10 s.
 */
const graceShare = 0.05;
const stopSignals: readonly NodeJS.Signals[] = ['SIGINT', 'SIGTERM', 'SIGQUIT'];
const forwardedSignals: readonly NodeJS.Signals[] = [...stopSignals, 'SIGHUP', 'SIGUSR1', 'SIGUSR2'];

interface HeldOptions {
  /**
   * If true, forwarded signals do not reach the command's daemons: the descendants that have moved to another session
   * and lost their parent. If the lock is lost, the daemons are stopped regardless.
   */
  readonly sparesDaemons?: boolean;
}

/**
 * Runs a command as a child process under a lock that the caller holds. Forwards signals to the command, and stops it
 * if the lock is lost. The command finds the lock's name in `GRP_LOCK_NAME` and its fencing token in `GRP_LOCK_TOKEN`.
 *
 * Returns the command's exit code, or 128 plus the signal's number if a signal ended it.
 * @param ttl the lock's TTL in seconds
 * @throws GrpError KV_LOCK_LOST, after the command has been stopped
 */
export async function runHeld(
  lock: KvLock,
  command: readonly string[],
  ttl: number,
  { sparesDaemons = false }: HeldOptions = {},
): Promise<number> {
  const env = { GRP_LOCK_NAME: lock.name, GRP_LOCK_TOKEN: String(lock.token) };
  let isWaitingForDescendants = false;
  const { kill, stop, exitCode } = startGuarded(command, {
    env,
    keepsTerminal: process.stdin.isTTY,
    stdio: ['inherit', 'inherit', 'inherit'],
    sparesDaemons: () => sparesDaemons && !lock.signal.aborted,
    // Called if the command has exited after a stop, but some of its descendants are still running.
    onLeftBehind(pids) {
      isWaitingForDescendants = true;
      process.stderr.write(
        `grp: Waiting for the processes of the command: ${pids.join(' ')}. Ctrl-C or SIGTERM kills them.\n`,
      );
    },
  });

  const forward = (name: NodeJS.Signals): void => {
    if (!stopSignals.includes(name)) return kill(name);
    // Once the user has been told that we are waiting for leftover processes, SIGINT or SIGTERM kills them.
    stop(isWaitingForDescendants && name !== 'SIGQUIT' ? 'SIGKILL' : name);
  };
  for (const name of forwardedSignals) process.on(name, forward);
  const onLost = (): void => stop('SIGTERM', ttl * 1_000 * graceShare);
  lock.signal.addEventListener('abort', onLost, { once: true });
  if (lock.signal.aborted) onLost();

  try {
    const code = await exitCode;
    lock.check();
    return code;
  } finally {
    lock.signal.removeEventListener('abort', onLost);
    for (const name of forwardedSignals) process.off(name, forward);
  }
}

/** The flags that `kv lock` and `kv elect` have in common. */
export const holdingFlags = {
  ttl: duration('if this host fails, the lock is released after this long (default: 10s)'),
  wait: duration('give up after waiting this long; 0s tries only once'),
};

type HoldingFlags = GlobalFlags & { readonly [name in 'ttl' | 'wait']?: number | undefined };

const ttlMsDefault = 10_000;

/** The base class of `kv lock` and `kv elect`. An election is simply a lock whose holder is the leader. */
export abstract class HoldingCommand extends KvCommand {
  /**
   * Takes the lock `name`, runs `command`, and releases the lock. The command's exit code becomes that of this process.
   * If `command` is empty, prints the lock's key and fencing token, and holds the lock until interrupted.
   * @param value the text that others see for the lock's holder
   */
  async hold(
    flags: HoldingFlags,
    name: string,
    value: string,
    command: readonly string[],
    { sparesDaemons = false } = {},
  ): Promise<void> {
    const interruption = this.armSignals();
    const { signal } = interruption;
    const ttl = Math.max(1, Math.ceil((flags.ttl ?? ttlMsDefault) / 1_000));
    const options = { ttlMs: ttl * 1_000, waitMs: flags.wait, value, signal };
    try {
      await this.withKv(flags, async (kv) => {
        if (flags.wait === undefined) await refuseOwnLock(kv, name);

        const lock = await kv.lock(name, options);
        try {
          if (command.length > 0) {
            signal.throwIfAborted();
            const running = runHeld(lock, command, ttl, { sparesDaemons });
            interruption.disarm(); // From now on, `runHeld` forwards signals to the command.
            process.exitCode = await running;
            return;
          }
          this.print(`${lock.key} ${lock.token}`);
          // Also give the lock up if stdout is closed. The program that should have read the line above would not know
          // that the lock is held, so it would never end this process.
          const lost = lock.signal.aborted ? undefined : once(lock.signal, 'abort');
          await Promise.race([interruption.wait(), lost, outputClosed]);
          if (!signal.aborted) lock.check();
        } finally {
          await lock.close();
        }
      });
    } catch (cause) {
      if (!signal.aborted) throw cause;
      throw interruption.cutShort('the command did not run', 'The lock was not taken.');
    }
  }
}

/**
 * Prevents the deadlock of `grp kv lock a -- grp kv lock a -- …`, in which the inner process waits for a lock that the
 * outer process releases only after the inner one has exited. The inner process recognizes this case by the variables
 * that `runHeld` sets. A fencing token is the revision at which the holder's key was created.
 * @throws GrpError KV_NAME_HELD
 */
async function refuseOwnLock(kv: Kv, name: string): Promise<void> {
  const { GRP_LOCK_NAME: heldName, GRP_LOCK_TOKEN: token } = process.env;
  if (heldName !== name) return;
  const holders = await kv.list({ prefix: `${name}/` }, { keysOnly: true });
  if (!holders.some(({ createdRevision }) => String(createdRevision) === token)) return;
  const { kvError } = await import('@grp/kv/api');
  throw kvError('KV_NAME_HELD', {
    context: { name },
    hint: 'Use another name here, or add --wait to give up in time.',
  });
}
