// For other packages of grp. These names can change in any release.
export { backupPartBytesMax } from './backup-file.ts';
export { hardStateBytesMax } from './config.ts';
export { newestLevel } from './container.ts';
export { isUnreadable } from './errors.ts';
