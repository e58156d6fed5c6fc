import type { LabStudy } from '../engine/study.ts';
import { orderStudy } from './order.ts';
import { partitionStudy } from './partition.ts';
import { quorumStudy } from './quorum.ts';
import { diskStudy, playground, priorityStudy } from './raft.ts';
import { suspicionStudy } from './suspicion.ts';

/**
 * The studies of `grp lab run`, in the order in which they are taught. A study is a lesson that runs the same events
 * under several variants of a protocol, so that the outcomes can be compared.
 */
export const labStudies: readonly LabStudy[] = [
  playground,
  orderStudy,
  suspicionStudy,
  quorumStudy,
  priorityStudy,
  diskStudy,
  partitionStudy,
];
