// The flags of the role. This loads nothing of the protocol.
export { chatHelp } from './options.ts';
