/**
 * The part of the main entry that needs no Node.js, which is all that a browser gets.
 *
 * @module
 */
export { createTracker } from './server/server.ts';
export type { Tracker, TrackerFault, TrackerMetrics, TrackerOptions, TrackerPorts } from './server/server.ts';
export { createTrackerClient } from './client/client.ts';
export type { CloseOptions, RequestOptions, TrackerClient, TrackerClientState } from './client/client.ts';
export type { JoinedGroup, TrackerEvent, TrackerSession, TrackerView } from './client/groups.ts';
export type { TrackerClientOptions } from './client/machine.ts';
export { trackerClientConfig, trackerConfig, type TrackerClientConfig, type TrackerConfig } from './config.ts';
export { verifyTicket, type Ticket, type TicketProblem, type VerifyTicketOptions } from './ticket.ts';
export type { TrackerErrorCode } from './errors.ts';
export type { Signer, TrackerCrypto } from './ports.ts';
export type { GroupMetrics, TrackerHealth } from './server/reports.ts';
export type { Command, CommandBody, CommandName, GroupAccess, GroupInfo, GroupOrder } from './wire/messages.ts';
export type { GroupReport, GroupRole, LeaveReason, ListedMember, ResultOf, TrackerMember } from './wire/messages.ts';

export {
  /** @deprecated Import it from `@grp/tracker/protocol`. */
  AgreementMachine,
  /** @deprecated Import it from `@grp/tracker/protocol`. */
  LatencyHistogram,
  /** @deprecated Import it from `@grp/tracker/protocol`. */
  checkName,
  /** @deprecated Import it from `@grp/tracker/protocol`. */
  decodeAgreement,
  /** @deprecated Import it from `@grp/tracker/protocol`. */
  encodeAgreement,
  /** @deprecated Import it from `@grp/tracker/protocol`. */
  foldName,
  /** @deprecated Import it from `@grp/tracker/protocol`. */
  relayBytesMax,
  /** @deprecated Import it from `@grp/tracker/protocol`. */
  type AgreementEffect,
  /** @deprecated Import it from `@grp/tracker/protocol`. */
  type AgreementInput,
  /** @deprecated Import it from `@grp/tracker/protocol`. */
  type AgreementMachineOptions,
  /** @deprecated Import it from `@grp/tracker/protocol`. */
  type AgreementMessage,
  /** @deprecated Import it from `@grp/tracker/protocol`. */
  type AgreementStatus,
  /** @deprecated Import it from `@grp/tracker/protocol`. */
  type LatencyBuckets,
  /** @deprecated Import it from `@grp/tracker/protocol`. */
  type Name,
  /** @deprecated Import it from `@grp/tracker/protocol`. */
  type NameProblem,
  /** @deprecated Import it from `@grp/tracker/protocol`. */
  type Succession,
  /** @deprecated Import it from `@grp/tracker/protocol`. */
  type SuccessionStatement,
  /** @deprecated Import it from `@grp/tracker/protocol`. */
  type SuccessionView,
} from './protocol.ts';
