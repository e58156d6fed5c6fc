/**
 * The textbook group protocols gms1 to gms4, as state machines that do no I/O and do not need the simulator. The
 * command `grp gms workers --level` uses them to run these protocols in real processes.
 *
 * @module
 */
import type { Machine } from '@grp/core';
import { Gms1, Gms2, Gms3, Gms4 } from './members.ts';
import type { LevelEffect, LevelInput, LevelView, Wire } from './messages.ts';

export type { ColourChange, LevelEffect, LevelInput, LevelView, Wire as LevelMessage } from './messages.ts';
export type { WorkerState } from './messages.ts';

const machines = { gms1: Gms1, gms2: Gms2, gms3: Gms3, gms4: Gms4 };

/** One of the textbook protocols. */
export type ClassicLevel = 'gms1' | 'gms2' | 'gms3' | 'gms4';

/**
 * The state machine of one member under a textbook protocol. It assumes that links preserve the order of messages, and
 * that the failure detector is never wrong.
 */
export interface LevelMachine extends Machine<LevelInput, LevelEffect> {
  readonly isLeader: boolean;
  /** Whether the machine has a view. It must not be asked to multicast before then. */
  readonly isMember: boolean;
}

/** Creates the member named `self`. If `view` is undefined, it starts outside the group and needs a `join` input. */
export function createLevelMachine(level: ClassicLevel, self: string, view: LevelView | undefined): LevelMachine {
  return new machines[level](self, view);
}

/** Converts a message to one line of JSON. */
export function encodeLevelMessage(message: Wire): string {
  return JSON.stringify(message, (_, value: unknown) => (value instanceof Map ? [...value] : value));
}

/** The inverse of `encodeLevelMessage`. It does not check the message, so the sender must be trusted. */
export function decodeLevelMessage(line: string): Wire {
  return JSON.parse(line, (key, value: unknown) =>
    key === 'bySender' ? new Map(value as [string, number][]) : value,
  ) as Wire;
}
