/**
 * Tools for showing a group: {@link describeMessage} labels its messages in recordings, and {@link Worker} is the demo
 * application of the role `gms`. Applications use `@grp/gms`.
 *
 * @module
 */
export { nextColour, Worker, type Colour } from './demo-worker.ts';
export { describeMessage, type MessageDescription } from './protocol/describe-message.ts';
