// The role's HTTP routes and command-line flags. Importing them does not load the multicast protocol.
export { gmsHelp } from './options.ts';
export { gmsApi, type ViewDocument } from './routes.ts';
