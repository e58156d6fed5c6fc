/**
 * The certificates that a cluster derives from its key.
 *
 * {@link keyHolderTls} lets any TLS client of Node.js connect to a node with the cluster key.
 *
 * @module
 */
export { keyHolderTls, type KeyHolderTls } from './load.ts';
