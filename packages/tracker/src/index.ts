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
export type { Command, CommandBody, CommandName, GroupInfo, GroupOrder } from './wire/messages.ts';
export type { GroupReport, GroupRole, LeaveReason, ResultOf, TrackerMember } from './wire/messages.ts';

export type { Succession, SuccessionStatement, SuccessionView } from './succession.ts';
