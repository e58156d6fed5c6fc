// Deprecated exports of the main entry, `@grp/dfs`. They remain so that programs written for earlier releases keep
// working. Each note says what to use instead.
export {
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  answerLocally,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  assertStoredName,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  blobIdFrom,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  declareAllDown,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  decodeReply,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  decodeRequest,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  describeEntry,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  encodeReply,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  encodeRequest,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  GetMachine,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  inlineBytesMax,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  inlineFor,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  keepsAll,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  MasterMachine,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  messageBytesMax,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  MetaMachines,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  missingCopies,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  nameBytesMax,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  nameFromBytes,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  nameProblem,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  ownPrefix,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  placeReplicas,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  PutMachine,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  RequestMachine,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  safeRules,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  writeQuorumOf,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type CopyFinding,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type CopyOrder,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type CopyProblem,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type DeletionOrder,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type Departure,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type Failure,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type FoundReply,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type GetEffect,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type GetInput,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type GetOptions,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type HeldBlob,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type InlineBlob,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type Intent,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type LogFailure,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type MasterEffect,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type MasterInput,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type MasterOptions,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type MasterRequest,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type MetaPorts,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type MetaRules,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type MissingCopies,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type PlacementOptions,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type PutEffect,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type PutInput,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type PutOptions,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type ReadProblem,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type RequestEffect,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type RequestInput,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type RequestMachineOptions,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type StreamProblem,
  /** @deprecated Import it from `@grp/dfs/protocol`. */
  type VerifyOrder,
} from './protocol.ts';
export type {
  /** @deprecated It is called `FileServerInfo`: `FileServer` of `@grp/dfs/node` is the server itself. */
  FileServer,
} from './model.ts';
