// For other packages of grp. These names can change in any release.
export { decodeResults, encodeCommands, type Command } from './meta/commands.ts';
