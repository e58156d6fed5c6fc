/**
 * UDP datagrams and TCP streams for the protocols of grp, with encryption and fault injection.
 *
 * {@link openUdp} sends and receives values. {@link openNetwork} opens datagrams and streams on one address, and
 * {@link injectFaults} loses and delays their traffic.
 *
 * @module
 */
export { nodeAead } from './aead.ts';
export type { RefusingTransport } from './datagrams.ts';
export { faultConfig, type FaultSettings } from './fault-state.ts';
export { injectFaults } from './faults.ts';
export type { FaultOptions, Faults, FaultyParts } from './faults.ts';
export {
  openNetwork,
  resolveAddress,
  type Network,
  type OpenedNetwork,
  type ResolveAddressOptions,
} from './network.ts';
export { openUdp, type OpenedUdp, type OpenUdpOptions, type UdpEvent } from './open-udp.ts';
export { networkConfig, type NetworkOptions, type NetworkSettings } from './options.ts';
export { sealStreams, type SealStreamsOptions } from './sealed/port.ts';
export { resolveSeeds } from './seeds.ts';
export type { ResolveSeedsOptions, SeedFailure, SeedResolver, SeedsResult, SrvRecord } from './seeds.ts';
