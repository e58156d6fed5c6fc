// For other packages of grp. These names can change in any release.
// They need Node.js, so they are apart from ../internal.ts, which browsers load too.
export type { LocalClientOptions } from './client/options.ts';
export { withGate, type ClusterName } from './net/cluster.ts';
export { putReplica, readFrames } from './net/put-replica.ts';
export { keptMs } from './net/readers.ts';
export { NodeGate } from './server/node-gate.ts';
export { Registration } from './server/registration.ts';
export { UnnamedContent, type SmallFile } from './server/unnamed-content.ts';
export { frameCrc } from './store/frame-buffers.ts';
export { InlineWriter } from './store/inline-writer.ts';
export { scrub } from './store/scrub.ts';
export { BackupEncoder } from '@grp/storage';
