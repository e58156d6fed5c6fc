// For other packages of grp. These names can change in any release.
// They need Node.js, so they are apart from ../internal.ts, which browsers load too.
export { nodeCrypto } from './crypto.ts';
export { followName, requireTls } from './open.ts';
export { announcePlain } from './plain-or-tls.ts';
export { storedSeed } from './seed.ts';
export { tlsStreams } from './tls-streams.ts';
