/**
 * For your own drivers, simulators and tools, and for other packages of grp: the encoding of requests and replies, and
 * the machines of the master, of puts and of gets. Applications use `@grp/dfs`.
 *
 * @module
 */
export { blobIdFrom, type Departure } from './model.ts';
export { decodeReply, decodeRequest, encodeReply, encodeRequest, messageBytesMax } from './codec.ts';
export { finalFailure, unansweredError, type Failure } from './client/failure.ts';
export { GetMachine, type GetEffect, type GetInput, type GetOptions, type ReadProblem } from './client/get-machine.ts';
export { KnownPosition, WriteAttempts } from './client/positions.ts';
export {
  PutMachine,
  type PutEffect,
  type PutInput,
  type PutOptions,
  type StreamProblem,
} from './client/put-machine.ts';
export { missingCopies, type Intent, type MissingCopies } from './master/departure.ts';
export { MasterMachine } from './master/machine.ts';
export type { CopyFinding, CopyOrder, CopyProblem, DeletionOrder, VerifyOrder } from './master/context.ts';
export type { MasterEffect, MasterInput, MasterOptions } from './master/context.ts';
export type { FoundReply, HeldBlob, MetaReply, MetaRequest } from './messages.ts';
export { declareAllDown } from './meta/meta.ts';
export { decodeCommands, decodeResults, describeEntry } from './meta/commands.ts';
export { inlineBytesMax } from './meta/inline-content.ts';
export { answerLocally, inlineFor, type InlineBlob } from './meta/reads.ts';
export { keepsAll, safeRules, writeQuorumOf, type MetaRules } from './meta/records.ts';
export { replicationOf, type Replication } from './meta/replication.ts';
export { assertStoredName, nameBytesMax, nameFromBytes, nameProblem, ownPrefix } from './names.ts';
export { placeReplicas, type PlacementOptions } from './placement.ts';
export { RequestMachine, type RequestMachineOptions } from './service/request-machine.ts';
export { MetaMachines, type MetaPorts } from './service/service.ts';
export type { LogFailure, MasterRequest, RequestEffect, RequestInput } from './service/requests.ts';
