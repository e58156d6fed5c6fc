import { drive, type Address } from '@grp/core';
import type { Host, TypedMessages } from '@grp/sim';
import type { GroupDelivery } from '@grp/sim/checkers';
import type { TraceTap } from '../../trace/tap.ts';
import { createLevelMachine, type ClassicLevel } from './machines.ts';
import {
  labelOf,
  type ColourChange,
  type LevelEffect,
  type LevelInput,
  type MemberReport,
  type Wire,
} from './messages.ts';

export const levelPort = 7_947;

/** Everything that a level needs for one member. */
export interface MemberEnvironment {
  readonly host: Host;
  /** The members of the first view, in order; a member that is not among them joins later. */
  readonly founders: readonly string[];
  readonly delivery: GroupDelivery;
  readonly addressOf: (name: string) => Address;
  readonly nameOf: (address: Address) => string;
  /** Shared by all members of the run. */
  readonly messages: TypedMessages<Wire>;
  readonly tap: TraceTap;
  readonly tell: (report: MemberReport) => void;
  /** Call it after each send of a multicast, because the plan may crash the process there. */
  readonly sent: () => void;
  readonly isAlive: () => boolean;
}

/** One process of the group, with its worker. */
export interface LevelMember {
  /** Whether it would number a message now. */
  readonly isLeader: boolean;
  readonly isMember: boolean;
  multicast(message: ColourChange): void;
  join(contact: string): void;
  /** The failure detector reports, rightly or wrongly, that a member is down. */
  suspect(member: string): void;
  /** The failure detector withdraws its report. gms1 to gms4 ignore this, because they expect a perfect detector. */
  trust(member: string): void;
}

export type StartMember = (environment: MemberEnvironment) => LevelMember;

/** Starts members of one of the classical levels. */
export function classicLevel(level: ClassicLevel): StartMember {
  return ({ host, founders, messages, addressOf, nameOf, tap, tell, sent, isAlive }) => {
    const { name, clock } = host;
    const isFounder = founders.includes(name);
    const view = { id: 1, members: founders };
    const machine = createLevelMachine(level, name, isFounder ? view : undefined);
    const transport = tap.messages(name, messages.over(host.transport(levelPort)), (wire) => ({
      kind: wire.type,
      label: labelOf(wire),
      ...('number' in wire && wire.number > 0 && { number: wire.number }),
    }));
    const driver = drive<LevelInput, LevelEffect>({
      machine,
      clock,
      perform(effect) {
        if (!isAlive()) return; // it crashed after an earlier effect of the same step
        if (effect.type !== 'send') return tell(effect);
        transport.send(addressOf(effect.to), effect.wire);
        if (effect.inMulticast) sent();
      },
      onFatal(cause) {
        throw cause;
      },
    });
    transport.onReceive((address, wire) => driver.push({ type: 'receive', from: nameOf(address), wire }));
    if (isFounder) tell({ type: 'install', view: { ...view, leader: founders[0] as string } });
    return {
      get isLeader() {
        return machine.isLeader;
      },
      get isMember() {
        return machine.isMember;
      },
      multicast(message) {
        tell({ type: 'send', message });
        driver.push({ type: 'multicast', message });
      },
      join: (contact) => driver.push({ type: 'join', contact }),
      suspect: (member) => driver.push({ type: 'down', member }),
      trust() {},
    };
  };
}
