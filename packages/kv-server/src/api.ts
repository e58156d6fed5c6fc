// The entry point `@grp/kv-server/api`. It describes the routes and flags of the role kv without loading the server.
export { kvHelp } from './options.ts';
export { kvApi } from './status-route.ts';
