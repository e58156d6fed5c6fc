/**
 * For programs that drive the protocol themselves, such as a simulator. Applications use `createSwim`.
 *
 * @module
 */
export type { Effect, Input } from './protocol/effects.ts';
export { SwimMachine } from './protocol/machine.ts';
export type { MachineOptions } from './protocol/state.ts';
