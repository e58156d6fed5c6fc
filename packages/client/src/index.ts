/**
 * The keys and files of grp nodes, for a program that runs no node itself.
 *
 * {@link connectNode} returns a {@link ConnectedNode}. Its files are {@link NodeFiles}, like those of `openNode`.
 *
 * @module
 */
export { connectNode, type ConnectedNode, type ConnectNodeOptions } from './connect-node.ts';
export type { NodeFiles } from './node-files.ts';
