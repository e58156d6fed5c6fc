// Recognizes the errors of the operating system, and describes them in a few words.
import { causeText } from './errors.ts';
import { isRecord } from './records.ts';

/** The operating system's code of an error, such as `ENOENT`. */
export function systemErrorCode(cause: unknown): string | undefined {
  const code = isRecord(cause) ? cause['code'] : undefined; // under Jest, such an error is no instance of `Error`
  return typeof code === 'string' ? code : undefined;
}

/** Do not reword this text. Nodes of all releases match it to recognize that a peer's disk is full. */
export const diskFullText = 'the disk is full';

const systemErrorTexts: Readonly<Record<string, string>> = {
  ENOENT: 'there is no such file or directory',
  EACCES: 'permission denied',
  EPERM: 'permission denied',
  EISDIR: 'it is a directory',
  ENOTDIR: 'a part of the path is not a directory',
  EROFS: 'the file system is read-only',
  ENOSPC: diskFullText,
  EDQUOT: 'the quota is used up',
  ENAMETOOLONG: 'the name is too long',
  EADDRNOTAVAIL: 'this host has no such address',
  ERR_ACCESS_DENIED: 'the permission model of Node.js (--permission) forbids it',
  ENOTFOUND: 'the name is unknown',
};

/** Describes in a few words why a system call has failed, such as "permission denied". */
export function problemOf(cause: unknown): string {
  const code = systemErrorCode(cause);
  return systemErrorTexts[code ?? ''] ?? code ?? (isRecord(cause) ? causeText(cause) : 'unknown');
}

/**
 * A `catch` handler for reads: returns undefined if the file or directory does not exist, and rethrows other errors.
 */
export function unlessMissing(cause: unknown): undefined {
  if (systemErrorCode(cause) !== 'ENOENT') throw cause;
  return undefined;
}
