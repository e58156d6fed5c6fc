// For other packages of grp. These names can change in any release.
export { skipLostSequences } from './chat-machine.ts';
export { chatError } from './errors.ts';
export { createPasswordHasher } from './server/passwords.ts';
