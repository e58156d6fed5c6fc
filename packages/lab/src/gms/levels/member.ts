// The interface between a simulated run (run.ts) and the members of any level (index.ts), and its implementation for
// the textbook protocols. group-member.ts implements it for the real protocol.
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

/** What the run provides to each member that it starts. */
export interface MemberEnvironment {
  readonly host: Host;
  /** The members of the first view, in order. Any other member has to join later. */
  readonly founders: readonly string[];
  readonly delivery: GroupDelivery;
  readonly addressOf: (name: string) => Address;
  readonly nameOf: (address: Address) => string;
  /** Carries message objects over the simulated network. All members of the run share it. */
  readonly messages: TypedMessages<Wire>;
  /** Records messages for the space-time diagram. */
  readonly tap: TraceTap;
  /** Reports an event of this member, such as a delivery, to the run. */
  readonly tell: (report: MemberReport) => void;
  /** Call this after each single send of a multicast. The plan may crash the process during the call. */
  readonly sent: () => void;
  readonly isAlive: () => boolean;
}

/** One process of the group, with its worker. */
export interface LevelMember {
  /** Whether this member considers itself the leader. */
  readonly isLeader: boolean;
  readonly isMember: boolean;
  multicast(message: ColourChange): void;
  join(contact: string): void;
  /** Tells this member that its failure detector considers `member` down, rightly or wrongly. */
  suspect(member: string): void;
  /** Withdraws a suspicion. gms1 to gms4 ignore this, because they assume a perfect failure detector. */
  trust(member: string): void;
}

export type StartMember = (environment: MemberEnvironment) => LevelMember;

/** Returns a function that starts a member of gms1 to gms4, by connecting its state machine to the simulator. */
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
        if (!isAlive()) return; // An earlier send of the same step may have crashed this process.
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
