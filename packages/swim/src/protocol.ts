/**
 * For programs that drive the protocol themselves, such as a simulator. Applications use `createSwim`.
 *
 * @module
 */
export type { Effect, Input } from './effects.ts';
export { SwimMachine } from './machine.ts';
export type { MachineOptions } from './state.ts';
