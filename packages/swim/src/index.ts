/**
 * Membership and failure detection by gossip. In Node.js, open a member with `@grp/swim/node`.
 *
 * {@link Swim} is your own member, {@link Member} is an entry of its list, and {@link SwimEvent} reports a change.
 * {@link createSwim} runs a member on your own network and clock.
 *
 * @module
 */
export { createSwim } from './create-swim.ts';
export { swimConfig, swimPresets } from './config.ts';
export type { ResolvedSeeds, SeedResolver, SwimConfig, SwimOptions, SwimPorts, SwimPreset } from './config.ts';
export type { JoinResult, KeyReport, Member, MemberStatus, QueryOptions, QueryResult, RttReport, Swim } from './api.ts';
export type { JoinOptions, OpenedSwim, SwimEvent, SwimHealth, Tags } from './api.ts';

export {
  /** @deprecated Import it from `@grp/swim/protocol`. */
  SwimMachine,
  /** @deprecated Import it from `@grp/swim/protocol`. */
  type Effect,
  /** @deprecated Import it from `@grp/swim/protocol`. */
  type Input,
  /** @deprecated Import it from `@grp/swim/protocol`. */
  type MachineOptions,
} from './protocol.ts';
