// The HTTP routes and command-line flags of the chat role. Importing this file does not load the chat's implementation.
export { chatHelp } from './options.ts';
export { chatApi } from './routes.ts';
