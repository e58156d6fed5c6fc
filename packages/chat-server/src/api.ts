// The routes and flags of the role. This loads nothing of the protocol.
export { chatHelp } from './options.ts';
export { chatApi } from './routes.ts';
