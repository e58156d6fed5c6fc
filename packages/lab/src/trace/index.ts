/**
 * Converts simulated runs and recordings of real nodes to a common form, the trace, and draws or exports traces.
 *
 * @module
 */
export { drawSpaceTime, spaceTimeLegend, type DrawOptions, type Tone, type ToneLine } from '../spacetime/draw.ts';
export type { SpaceTimeEvent } from '../spacetime/events.ts';
export { exportFormats, exportTrace, type ExportFormat } from './export.ts';
export { mergeRecordings } from './merge.ts';
export { unpackTrace, type PackedTrace } from './pack.ts';
export { parseRecordingFile, type NodeRecording, type RecordingHead } from './recording.ts';
export { traceOfWorld } from './simulated.ts';
export { lanesOf, type LabTrace } from './trace.ts';
