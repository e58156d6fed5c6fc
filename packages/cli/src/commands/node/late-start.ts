// Retries the creation of a node while something that it needs is "late", which means not available yet. After a power
// cut, a host often boots before its DHCP server, its DNS server or its network disk. The node then waits for its
// address, host name or data directory, so that no operator has to step in.
import { GrpError, type Clock, type Logger } from '@grp/core';
import { sleep, systemErrorCode } from '@grp/core/internal';

/** The codes of the `GrpError`s that report a missing address, host name or disk. */
const lateCodes: readonly string[] = [
  'DISK_LINK_DANGLING',
  'DISK_NOT_MOUNTED',
  'NETWORK_ADDRESS_UNAVAILABLE',
  'NETWORK_ADVERTISE_UNKNOWN',
  'NETWORK_HOST_UNKNOWN',
  'NODE_ADDRESS_LOOPBACK',
];
/** The system error codes for an address that is not assigned yet, or a name that does not resolve yet. */
const lateAddress: readonly string[] = ['EADDRNOTAVAIL', 'ENOTFOUND', 'EAI_AGAIN'];
/** The system error codes for a missing disk. They apply only if the error is about the data directory. */
const lateDisk: readonly string[] = ['ENOENT', 'ENODEV', 'ENXIO', 'ENOTCONN', 'ESTALE', 'EHOSTDOWN'];

const retryMs = 500;
/** While the node waits, it repeats its warning at this interval. */
const remindMs = 30_000;

/** Whether the error, or any error in its chain of causes, says that an address, a host name or a disk is late. */
function isLate(error: unknown): error is GrpError {
  if (!(error instanceof GrpError)) return false;
  const systemCodes = error.code === 'NODE_DATA_DIR_UNUSABLE' ? lateDisk : lateAddress;
  for (let cause: unknown = error; cause instanceof Error; cause = cause.cause) {
    const code = systemErrorCode(cause) ?? '';
    if (systemCodes.includes(code) || (cause instanceof GrpError && lateCodes.includes(cause.code))) return true;
  }
  return false;
}

interface RetryOptions {
  /** How long to keep trying. 0 means no limit. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Calls `open` until it succeeds, and retries as long as it fails because something is late. Returns its result, or
 * undefined if `signal` is aborted first.
 * @throws GrpError any other error of `open` immediately, or the last error when `timeoutMs` has passed
 */
export async function whenPresent<Opened>(
  open: () => Promise<Opened>,
  { timeoutMs, signal, clock, logger }: RetryOptions,
): Promise<Opened | undefined> {
  const deadline = timeoutMs === 0 ? Infinity : clock.now() + timeoutMs;
  let remindAt = -Infinity;
  while (!signal.aborted) {
    try {
      return await open();
    } catch (cause) {
      if (!isLate(cause)) throw cause;
      const { code, kind, message, hint, context } = cause;
      if (clock.now() >= deadline) {
        // A service manager is usually configured not to restart after the exit code of a usage error. A later start
        // may well succeed here, so report the error as `unreachable` instead.
        throw kind === 'usage' ? new GrpError({ code, kind: 'unreachable', message, hint, context, cause }) : cause;
      }
      if (clock.now() >= remindAt) {
        logger.log('warn', 'node.waits', { code, message, hint: hint ?? '' });
        remindAt = clock.now() + remindMs;
      }
    }
    await sleep(clock, retryMs, signal);
  }
  return undefined;
}
