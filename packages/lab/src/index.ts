/**
 * The scenarios, lessons and studies that run grp's protocols in `@grp/sim`.
 *
 * {@link simProtocols} lists the protocols that you can simulate, each with its scenarios.
 *
 * @module
 */
export type { RunReport } from './engine/run.ts';
export { simProtocols, type ScenarioOptions, type SimProtocol } from './protocols.ts';
export { levelConditions, measureLevel, type LevelRates } from './gms/levels/recording.ts';
