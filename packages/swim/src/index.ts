/**
 * The part of the main entry point that does not depend on Node.js. Browsers get only this part.
 *
 * @module
 */
export { createSwim } from './create-swim.ts';
export { swimConfig, swimPresets } from './config.ts';
export type { ResolvedSeeds, SeedResolver, SwimConfig, SwimOptions, SwimPorts, SwimPreset } from './config.ts';
export type { JoinResult, KeyReport, Member, MemberStatus, QueryOptions, QueryResult, RttReport, Swim } from './api.ts';
export type { JoinOptions, KeyChangeError, OpenedSwim, SwimEvent, SwimHealth, Tags } from './api.ts';
