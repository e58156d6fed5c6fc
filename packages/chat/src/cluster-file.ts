/**
 * Reads the file that lists the servers of a chat.
 *
 * {@link parseClusterFile} returns a {@link ClusterServer} for each of them.
 *
 * @module
 */
export { clusterFileError, parseClusterFile, type ClusterServer } from '@grp/core/cluster-file';
