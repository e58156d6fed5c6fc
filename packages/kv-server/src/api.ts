// The routes and flags of the role. This loads nothing of the protocol.
export { kvHelp } from './options.ts';
export { kvApi } from './status-route.ts';
