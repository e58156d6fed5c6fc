// The role's HTTP routes and command-line flags. Importing them does not load the SWIM protocol.
export { swimHelp } from './options.ts';
export { bandwidthText, membersText, swimApi, tagsText } from './routes.ts';
export type { BandwidthDocument, KeysDocument, MembersDocument } from './swim-requests.ts';
