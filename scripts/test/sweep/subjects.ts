import { commandSubjects } from './command.ts';
import { diskSubjects } from './disks.ts';
import { groupSubjects } from './groups.ts';
import { hostSubjects } from './hosts.ts';
import { portSubjects } from './ports.ts';
import { recoverySubjects } from './recovery.ts';
import { serverSubjects } from './servers.ts';
import { serviceSubjects } from './services.ts';
import { simulatorSubjects } from './simulator.ts';
import type { Subject } from './subject.ts';

export const subjects: readonly Subject[] = [
  ...groupSubjects,
  ...serviceSubjects,
  ...hostSubjects,
  ...portSubjects,
  ...diskSubjects,
  ...serverSubjects,
  ...recoverySubjects,
  ...commandSubjects,
  ...simulatorSubjects,
];

/** For `test.for`. */
export function titled(all: readonly Subject[]): (readonly [string, Subject])[] {
  return all.map((subject) => [subject.name ?? subject.entry.name, subject]);
}
