/**
 * Converts simulated runs and recordings of real nodes to a common form, the trace, and exports traces.
 *
 * @module
 */
export type { SpaceTimeEvent } from '../spacetime/events.ts';
export { exportFormats, exportTrace, type ExportFormat } from './export.ts';
export { mergeRecordings } from './merge.ts';
export { parseRecordingFile, type NodeRecording, type RecordingHead } from './recording.ts';
export { traceOfWorld } from './simulated.ts';
export type { LabTrace } from './trace.ts';
