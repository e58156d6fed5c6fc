// The entry point `@grp/host/api`, with what is needed to declare HTTP routes and command-line flags. The command line
// imports it on every start, so it must not load the code of a running host.
export { asDocument, isoTime, payloadBytes, payloadFields } from './api/documents.ts';
export {
  anyText,
  choice,
  number,
  optional,
  pairs,
  payload,
  text,
  texts,
  timeoutMs,
  toggle,
  whole,
  type Field,
  type Fields,
  type Given,
  type Input,
  type ValueSchema,
} from './api/fields.ts';
export { get, post, type Column, type Route, type Terminal } from './api/route.ts';
export { bytesText, timeText } from './api/text.ts';
export { parseCertificates, chainFor, parsePrivateKey } from './clients/pem.ts';
export { tooOpenMode } from './data/permissions.ts';
export { invalidOption } from './roles/define-role.ts';
export { httpError, nodeError } from './errors.ts';
export { httpModule } from '@grp/core/internal';
export { readWhole } from './http/client.ts';
export {
  EventHub,
  streamEvents,
  type EventSink,
  type HubStyle,
  type NodeEventBody,
  type Subscription,
} from './http/events.ts';
export { HttpStreams, jsonLines, serverSentEvents, streamsOf } from './http/streams.ts';
export type { HttpReply, HttpRequest, Router } from './http/router.ts';
export { bucketBounds, byLabel, Histogram, Registry, type Sample } from '@grp/core/internal';
export { healthTraits, notReadyCodes, warningCodes, type NotReadyCode } from './health/codes.ts';
export { readsFlags, withOptionNames } from './options/option-names.ts';
export { httpOffset, portOfRole } from './network/ports.ts';
export { backupDoneRoute, raftApi, raftStatusText } from './raft/api.ts';
export type { RetireDocument, StopCheckDocument, StopObstacle } from './raft/departure.ts';
export type { RaftStatusDocument } from './raft/raft-requests.ts';
