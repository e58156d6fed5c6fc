// For other packages of grp. These names can change in any release.
export { openPeerChannel, type PeerChannel } from './cluster/peer-channel.ts';
export { provePeer } from './cluster/peers.ts';
