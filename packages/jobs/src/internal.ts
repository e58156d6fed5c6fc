/**
 * For the packages of grp: what the command needs to check jobs before it schedules them. It can change in any release.
 *
 * @module
 */
export { validateJob } from './options.ts';
export { parseSchedule } from './schedule.ts';
