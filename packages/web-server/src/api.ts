// The role's command-line flags. Importing them does not load the chat.
export { webHelp } from './options.ts';
