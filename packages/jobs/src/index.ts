/**
 * Cron jobs that run on one of several hosts, and fail over if that host crashes.
 *
 * {@link openJobs} returns {@link Jobs}, with which you schedule them. {@link JobOptions} sets the policy of a job, and
 * its function gets a {@link JobContext}.
 *
 * @module
 */
export type {
  JobStore,
  JobStoreCondition,
  JobStoreEntry,
  JobStoreLease,
  JobStoreOperation,
  JobStoreOptions,
} from './ports.ts';
export type { JobErrorCode } from './errors.ts';
export { Jobs, openJobs } from './jobs.ts';
export type { JobNews } from './machine.ts';
export { type CloseOptions, type JobContext, type JobFunction, type JobOptions, type JobsOptions } from './options.ts';
export type { JobEvent } from './reporter.ts';
export { changeJob, listJobs, listRuns, type JobStatus } from './admin.ts';
export type { ScheduleText } from './schedule.ts';
export type { JobPolicy, JobRecord, JobRun, RunResult } from './state.ts';
