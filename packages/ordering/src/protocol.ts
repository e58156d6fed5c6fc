/**
 * For programs that drive the protocol themselves, such as a simulator or another transport. Applications use
 * `createOrdering`.
 *
 * @module
 */
export type { Effect, Input, Lines } from './state.ts';
export { OrderingMachine, type OrderingMachineOptions } from './machine.ts';
export type { Malformed, Message } from './messages.ts';
