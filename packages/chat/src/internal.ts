// For other packages of grp. These names can change in any release.
export { chatError } from './errors.ts';
export { createPasswordHasher } from './server/passwords.ts';
