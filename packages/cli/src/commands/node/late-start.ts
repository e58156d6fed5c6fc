// After a power cut, a host is often up before its DHCP server, its DNS or its network disk. That needs no manual fix.
import { GrpError, sleep, systemErrorCode, type Clock, type Logger } from '@grp/core';

const lateCodes: readonly string[] = [
  'DISK_LINK_DANGLING',
  'DISK_NOT_MOUNTED',
  'NETWORK_ADDRESS_UNAVAILABLE',
  'NETWORK_ADVERTISE_UNKNOWN',
  'NETWORK_HOST_UNKNOWN',
  'NODE_ADDRESS_LOOPBACK',
];
const lateAddress: readonly string[] = ['EADDRNOTAVAIL', 'ENOTFOUND', 'EAI_AGAIN'];
const lateDisk: readonly string[] = ['ENOENT', 'ENODEV', 'ENXIO', 'ENOTCONN', 'ESTALE', 'EHOSTDOWN'];

const retryMs = 500;
const remindMs = 30_000;

/** Whether a node cannot be opened because an address, a name or the disk of its directory is not there yet. */
function isLate(error: unknown): error is GrpError {
  if (!(error instanceof GrpError)) return false;
  const passing = error.code === 'NODE_DATA_DIR_UNUSABLE' ? lateDisk : lateAddress;
  for (let cause: unknown = error; cause instanceof Error; cause = cause.cause) {
    const code = systemErrorCode(cause) ?? '';
    if (passing.includes(code) || (cause instanceof GrpError && lateCodes.includes(cause.code))) return true;
  }
  return false;
}

interface RetryOptions {
  /** 0: no limit. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Tries to open a node until what it lacks has come. Undefined: the signal has ended the wait.
 * @throws GrpError the last error. After a wait, it is not of the kind `usage`, so a service manager tries again.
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
