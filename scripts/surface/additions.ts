import type { Types } from './types.ts';

/** A text in the types of a release, and what stands there since something was added. */
interface Addition {
  readonly file: string;
  readonly before: string;
  readonly after: string;
}

const optionalField = 'import("./fields.ts").OptionalField';
const handle = ['closed', 'on', 'events', '[Symbol.asyncDispose]'];
const banResult = `ban: { host: ${optionalField}<string>; others: ${optionalField}<readonly string[]> }; uninvite: {};`;
const roomEnds = [
  'deletedRoom',
  'deletedRooms',
  'ownerOf',
  'isAbandoned',
  'retention',
  'deletedMessages',
  'sizeBytes',
  'accountCount',
  'roomCount',
  'limits',
  'sessions',
];
const messageEvent = `{ readonly type: 'message'; readonly group: string; readonly from: import("@grp/core").NodeId; readonly payload: any } |`;
const annotate = `{ readonly kind: 'annotate'; readonly name: any; readonly version: any; readonly attributes: any } |`;
const newRequests = `${annotate} { readonly kind: 'browse'; readonly prefix: any; readonly limit: any } |`;
const forgetServer = `{ readonly kind: 'forget-server'; readonly node: any } |`;
const setReplicas = `{ readonly kind: 'set-replicas'; readonly replicas: any; readonly blobs: any } |`;
const terms = `({ readonly type: 'terms' } & Readonly<Record<'view' | 'isAnswer' | 'memberSet' | 'memberList' | 'order' | 'sequencer' | 'settings', any>>) |`;
const disagreement = `{ readonly type: 'disagreement'; readonly number: any; readonly peer: any; readonly difference: any } |`;
const withReplication = { before: 'others: number;', after: 'others: number; replication: any;' };
const laterWarnings = "'certificate', 'replicas', 'other-group', 'unfounded', 'retiring', 'open-clients'";
const keepBlobs = `{ readonly kind: 'keep-blobs'; readonly reader: any; readonly blobs: any } |`;
const newReplies = `{ readonly kind: 'browsed'; readonly versions: any; readonly prefixes: any; readonly more: any } |`;

/**
 * Release → additions that were made after it, the oldest release first. TypeScript takes them for changes, though programs of
 * the release go on working: a further value of a union that programs are given, such as a new event, and a further member of an
 * object that only grp makes. Name a new addition under the last release; it counts for all earlier ones, too.
 */
const additions: Readonly<Record<string, readonly Addition[]>> = {
  ea23c49: [
    ...values('dfs/src/node/store/blob-reader', 'export declare class BlobReader {', ['outlive']),
    ...values('dfs/src/node/store/blob-writer', 'export declare class BlobWriter {', ['ended']),
    ...values('dfs/src/node/net/peers', 'export declare class Peers {', ['isClosed']),
    ...values('dfs/src/node/store/blob-store', 'export declare class BlobStore {', ['writing', 'keep', ...handle]),
    ...values('chat/src/message-list', 'export declare class MessagePage {', ['number']),
    ...values('chat/src/state', 'export interface ChatView {', [
      'appliedIndex',
      'nowMs',
      'accountAt',
      'isReserved',
      'deletedAmong',
      'withAuthor',
      'hasTakenEffect',
      'invitations',
      'invitation',
      'version',
    ]),
    { file: 'dfs/src/errors', before: '"DFS_UNREADABLE"', after: '"DFS_UNREADABLE" | "DFS_SERVERS_MISSING"' },
    ...values('dfs/src/meta/meta', 'export declare class DfsMeta {', ['snapshotPieces', 'restorePiece']),
    ...values('dfs/src/meta/state', 'export declare class MetaState {', ['heldBy', 'addServer', 'inline']),
    ...values('dfs/src/meta/records', 'export interface MetaRules {', ['keepsInline']),
    ...values('dfs/src/node/store/blob-store', 'export declare class BlobStore {', [
      'has',
      'readSmall',
      'checkFiles',
      'removeUnnamed',
    ]),
    // Comes only to a program that asks for it with `takesContent`.
    {
      file: 'dfs/src/client/get-types',
      before: 'type GetEffect =',
      after: `type GetEffect = { readonly type: 'take'; readonly content: any; readonly sha256: string } |`,
    },
    {
      file: 'dfs/src/messages',
      before: 'type MetaRequest = OpenPut',
      after: `type MetaRequest = ${newRequests} OpenPut`,
    },
    {
      file: 'dfs/src/messages',
      before: 'type MetaReply = Placement',
      after: `type MetaReply = ${newReplies} Placement`,
    },
    {
      file: 'dfs/src/meta/commands',
      before: 'type Command = PutCommand',
      after: `type Command = ${annotate} PutCommand`,
    },
    // Tables of the metadata, which no program changes: they take less memory than a Map of objects.
    { file: 'dfs/src/meta/state', before: 'files: Map<string, FileRecord>', after: 'files: any' },
    { file: 'dfs/src/meta/state', before: 'blobs: Map<string, BlobRecord>', after: 'blobs: any' },
    { file: 'dfs/src/meta/state', before: 'requests: Map<string, Remembered>', after: 'requests: any' },
    ...values('dfs/src/node/net/peer', 'export declare class Peer {', ['digestSoon']),
    ...values('dfs/src/node/net/peer', 'export declare class Connection {', ['memoryOf']),
    {
      file: 'dfs/src/meta/state',
      before: 'addBlob(record: BlobRecord): void',
      after: 'addBlob(record: BlobRecord): any',
    },
    ...values('dfs/src/node/net/session', 'export declare class Session {', ['receivedBytes', 'sentBytes']),
    // Commands that are made from routes have no name in this type. The record has every command with its flags.
    { file: 'cli/src/commands', before: 'const COMMANDS: {', after: 'const COMMANDS: object; declare const named: {' },
    { file: 'gms/src/api', before: "'minority' |", after: "'minority' | 'too-few' |" },
    { file: 'gms/src/effects', before: "'minority' |", after: "'minority' | 'too-few' |" },
    ...values('gms/src/options', 'export interface GroupHandle extends Group {', ['learn', 'foundingId', 'trouble']),
    { file: 'lab/src/dfs/run', before: 'type DfsApp = DfsNode | DfsClient', after: 'type DfsApp = any' },
    { file: 'lab/src/dfs/chaos', before: "'rot', 'client']", after: "'rot', 'client', 'skew']" },
    { file: 'lab/src/dfs/table', before: "'rot', 'steady']", after: "'rot', 'steady', 'lease', 'clocks']" },
    ...values('lab/src/gms/levels/member', 'export interface MemberEnvironment {', ['messages', 'tap']),
    { file: 'lab/src/gms/run', before: "'safe']", after: "'safe', 'founding', 'path']" },
    { file: 'node/src/role', before: 'context: RoleContext', after: 'context: any' },
    { file: 'node/src/role', before: "type RoleName = 'swim'", after: "type RoleName = 'kv' | 'swim'" },
    {
      file: 'ordering/src/messages',
      before: 'type Message =',
      after: `type Message = { readonly type: 'able'; readonly view: number } |
      { readonly type: 'submit'; readonly view: number; readonly start: number; readonly first: number; readonly payloads: any } |`,
    },
    {
      file: 'raft/src/node',
      before: 'type RaftEvent =',
      after: `type RaftEvent = { readonly type: 'heard'; readonly peer: any; readonly address: any } |
      { readonly type: 'called'; readonly group: string } |`,
    },
    ...values('raft/src/network', 'export declare class RaftNetwork {', ['requests', 'learn', 'addressOf']),
    { file: 'raft/src/wire/client-frames', before: "type: 'register'", after: "type: 'register' | 'query'" },
    {
      file: 'swim/src/effects',
      before: 'type Effect =',
      after: `type Effect = { readonly type: 'unreached'; readonly member: any; readonly from: any } |
      { readonly type: 'reached' } |`,
    },
  ],
  b3ef1ef: [
    { file: 'node/src/api/dfs', ...withReplication },
    { file: 'ordering/src/effects', before: 'type Effect =', after: `type Effect = ${disagreement}` },
    ...values('chat/src/view', 'export interface ChatView {', roomEnds),
    ...values('chat/src/message-list', 'export declare class MessageList {', ['forgotten', 'textBytes', 'forget']),
    ...values('chat/src/message-list', 'export declare class MessagePage {', ['isFull', 'drop']),
    ...values('node/src/http/raft-requests', 'export declare class RaftRequests {', ['verify']),
    { file: 'tracker/src/client/api', before: 'type TrackerEvent =', after: `type TrackerEvent = ${messageEvent}` },
    { file: 'lab/src/gms/table', before: "GmsScenario = 'chaos'", after: "GmsScenario = 'path' | 'chaos'" },
    { file: 'tracker/src/wire/results', before: 'readonly ban: {};', after: banResult },
    {
      file: 'tracker/src/wire/results',
      before: 'GroupOrder>;',
      after: `GroupOrder>; isis: ${optionalField}<boolean>;`,
    },
    ...values('kv/src/client/live-lease', 'export declare class KvLease implements AsyncDisposable {', [
      'ttlMs',
      'close',
      'closed',
      'on',
      'events',
    ]),
    ...values('node/src/http/node-routes', 'export interface NodeHandle {', ['departure']),
    // Only a node makes and uses its raft groups.
    { file: 'node/src/http/raft-requests', before: 'undefined): HostedGroup', after: 'undefined): any' },
    ...values('dfs/src/nodejs/net/peers', 'export declare class Peers {', ['isClosed']),
    ...values('kv/src/client/live-lease', 'export declare class KvLease implements AsyncDisposable {', [
      'keepWhileBlocked',
    ]),
    ...values('chat/src/server/server', 'export interface ChatServer {', ['resetPassword']),
    ...values('gms/src/options', 'export interface GroupHandle<Message = Uint8Array> extends Group<Message> {', [
      'isGroupFound',
    ]),
    ...values('chat/src/message-list', 'export declare class MessageList {', ['deletedCount']),
    ...values('chat/src/model', 'export interface Room {', ['invitedOnly']),
    ...values('chat/src/view', 'export interface ChatView {', ['version', 'invitation', 'invitations']),
    ...values('node/src/raft/hosted-group', 'export declare class HostedGroup {', ['commandVersion']),
    ...values('kv/src/service', 'export declare class KvService implements KvBackend {', [
      'closed',
      'batch',
      'txn',
      'mayRead',
      'read',
    ]),
    ...values('kv/src/store', 'export declare class Store {', ['count']),
    ...values('kv/src/state', 'export declare class KvState {', ['putAll']),
    ...values('grpc/src/call', 'export declare class GrpcCall implements StreamHandlers {', ['respondLater']),
    // Only grp's own connections call this.
    { file: 'grpc/src/call', before: 'onData(bytes: Buffer): void', after: 'onData(bytes: Buffer): any' },
    ...values('kv/src/client/kv', 'export declare class Kv implements AsyncDisposable {', ['members', 'observe']),
    ...values('kv/src/client/election', 'export declare class KvElection {', ['lead']),
    { file: 'lab/src/dfs/chaos', before: '"rot" | "suspicion"', after: '"rot" | "skew" | "suspicion"' },
    { file: 'lab/src/dfs/run', before: 'readonly log: SimLog', after: 'readonly log: any' },
    { file: 'lab/src/dfs/run', before: 'import("@grp/sim").Checker<DfsObservation>[]', after: 'any' },
    { file: 'lab/src/dfs/run', before: 'type DfsApp = DfsNode | DfsClient', after: 'type DfsApp = any' },
    {
      file: 'lab/src/dfs/table',
      before: "type DfsScenario = 'chaos'",
      after: "type DfsScenario = 'lease' | 'clocks' | 'chaos'",
    },
    // S3 clients use these.
    {
      file: 'dfs/src/messages',
      before: 'type MetaRequest = ValueOf',
      after: `type MetaRequest = ${newRequests} ValueOf`,
    },
    { file: 'dfs/src/messages', before: 'type MetaReply = ValueOf', after: `type MetaReply = ${newReplies} ValueOf` },
    { file: 'dfs/src/meta/commands', before: 'type Command = ValueOf', after: `type Command = ${annotate} ValueOf` },
    ...values('dfs/src/meta/state', 'export declare class MetaState {', [
      'hasDetails',
      'purge',
      'extendFile',
      'forgetVersion',
      'namesWith',
    ]),
    { file: 'dfs/src/meta/state', before: 'readonly config: MetaConfig', after: 'readonly config: any' },
    // Only the state itself changes its tables.
    ...[
      'blobs: BlobTable',
      'names: SortedNames',
      'files: FileTable',
      'deficient: Set<string>',
      'excess: Set<string>',
    ].map((table) => ({
      file: 'dfs/src/meta/state',
      before: `readonly ${table}`,
      after: `${table.split(':')[0]}: any`,
    })),
    ...values('node/src/options', 'export interface ResolvedOptions {', ['s3']),
    { file: 'chat/src/model', before: 'type OutcomeError =', after: "type OutcomeError = 'invitation-ended' |" },
    { file: 'node/src/role', before: 'context: RoleContext', after: 'context: any' },
    // Only roles of grp say why they are not ready.
    { file: 'node/src/raft/hosted-group', before: 'notReady(): string | undefined', after: 'notReady(): any' },
    ...values('node/src/raft/server-directory', 'export interface ServerPlace {', ['answeredAt']),
    ...values('node/src/readiness', 'export interface NotReady {', ['since', 'code']),
    { file: 'node/src/role', before: 'notReady?(): string | undefined', after: 'notReady?(): any' },
    {
      file: 'node/src/role',
      before: 'webRoutes?(app: FastifyInstance): void',
      after: 'webRoutes?(app: any, userOf: any): void',
    },
  ],
  '508310f': [
    ...values('node/src/raft/server-directory', 'export interface ServerPlace {', ['node']),
    ...values('dfs/src/nodejs/store/blob-reader', 'export declare class BlobReader {', ['outlive']),
    ...values('dfs/src/nodejs/store/blob-writer', 'export declare class BlobWriter {', ['ended']),
    ...values('dfs/src/nodejs/net/peer', 'export declare class Peers {', ['isClosed']),
    ...values('dfs/src/nodejs/store/blob-store', 'export declare class BlobStore {', ['writing', 'keep']),
    ...values('dfs/src/meta/state', 'export declare class MetaState {', ['bytesIn', 'addPlainFile']),
    ...values('dfs/src/nodejs/net/peer', 'export declare class Connection {', ['memoryOf']),
    ...values('dfs/src/meta/tables', 'export declare class NameTable {', ['deferOrder', 'sortParts', 'resumeOrder']),
    ...values(
      'dfs/src/meta/blob-table',
      'export declare class BlobTable implements ReadonlyMap<BlobId, BlobRecord> {',
      ['addPlain'],
    ),
    ...values('dfs/src/meta/state', 'declare class FileTable implements ReadonlyMap<string, FileRecord> {', [
      'addPlain',
    ]),
    ...values('kv/src/client/lock', 'export declare class KvLease implements AsyncDisposable {', ['keepWhileBlocked']),
    ...values('dfs/src/meta/meta', 'export declare class DfsMeta {', ['level', 'raiseLevel', 'isSnapshotDue']),
    ...values('chat/src/chat-machine', 'export declare class ChatMachine {', ['raiseLevel']),
    ...values('gms/src/api', 'export interface GroupHandle<Message = Uint8Array> extends Group<Message> {', [
      'isGroupFound',
    ]),
    ...values('node/src/console/cluster-state', 'export interface ClusterModel {', ['files', 'dfsReplicas']),
    // Only a node makes and uses its raft groups.
    { file: 'node/src/role', before: 'raft: () => RaftHost', after: 'raft: () => any' },
    { file: 'node/src/raft/raft-requests', before: 'undefined): HostedGroup', after: 'undefined): any' },
    { file: 'node/src/api/node', before: 'interface NodeHandle {', after: 'interface NodeHandle { departure: any;' },
    { file: 'node/src/ports', before: "'no-store'", after: "'no-store', 'other-group', 'differs', 'lagging'" },
    { file: 'node/src/ports', before: "'certificate'", after: laterWarnings },
    ...values('node/src/raft/raft-requests', 'export declare class RaftRequests {', ['verify']),
    ...values('chat/src/model', 'export declare class MessageList {', ['deletedCount']),
    ...values('node/src/dfs/dfs-requests', 'export declare class DfsRequests {', ['setrep']),
    ...['dfs/dfs-requests', 'dfs/api'].map((file) => ({ file: `node/src/${file}`, ...withReplication })),
    ...values('s3/src/access', 'export declare class Access {', ['withinQuota']),
    { file: 'dfs/src/messages', before: 'type MetaRequest =', after: `type MetaRequest = ${keepBlobs}` },
    // Further flags, and further fields of documents. The record has the earlier ones.
    {
      file: 'node/src/dfs/s3-api',
      before: 'const s3Api: {',
      after: `const s3Api: Record<'keys' | 'key' | 'revoke' | 'buckets' | 'bucket', object>; declare const typed: {`,
    },
    // An optional field. TypeScript cannot compare the generic types of commands unless they are the same.
    {
      file: 'tracker/src/wire/messages',
      before: '<GroupAccess>;\n        readonly after:',
      after: '<GroupAccess>; readonly limit: import("./fields.ts").OptionalField<number>; readonly after:',
    },
    // TypeScript cannot compare this type with itself.
    { file: 'core/src/wire/fields', before: 'Field<CaseOf<Cases>>', after: 'any' },
    // Only the routes of grp call this.
    { file: 'node/src/dfs/dfs-requests', before: 'checkAll(): ', after: 'checkAll(): any; readonly checked?: ' },
  ],
  ceb86d0: [
    ...values('raft/src/group/keeper', 'export declare class GroupKeeper {', ['reports', 'awaitsOthers']),
    ...values('host/src/raft/departure', 'export declare class Departure {', [
      'forget',
      'forgetIn',
      'warning',
      'close',
    ]),
    ...values('http-server/src/host-api', 'export declare const hostApi: {', ['forget']),
    ...values('node/src/api/node', 'export declare const nodeApi: {', ['forget']),
    {
      file: 'swim/src/effects',
      before: 'type Input =',
      after: `type Input = { readonly type: 'forget'; readonly name: string } |`,
    },
    ...values('raft/src/nodejs/open-raft', 'export interface RaftServer<Command, Answer, Query> {', [
      'versions',
      'verify',
      'budget',
    ]),
    ...values('raft/src/replica', 'export declare class Replica {', ['standAside', 'mend']),
    ...values('host/src/raft/replicate', 'export interface Replicated<State, Command, Answer> {', ['versions']),
    ...values('host/src/raft/api', 'export declare const raftApi: {', ['verify']),
    ...values('host/src/raft/raft-requests', 'export declare class RaftRequests {', ['verify']),
    ...values('host/src/raft/hosted-group', 'export declare class HostedGroup {', [
      'overseer',
      'damage',
      'budget',
      'clockDoubt',
      'hasDroppedWrites',
    ]),
    ...values('kv/src/store', 'export declare class Store {', ['live', 'oldestWithin']),
    ...values('kv/src/kv-machine', 'export declare class KvMachine {', ['sized', 'setLimits']),
    ...values('chat/src/chat-machine', 'export declare class ChatMachine {', ['sized', 'setLimits']),
    ...values('dfs/src/meta/meta', 'export declare class DfsMeta {', ['sized', 'setLimits']),
    ...values('dfs/src/meta/tables', 'export declare class NameTable {', ['textBytes']),
    ...values(
      'dfs/src/meta/blob-table',
      'export declare class BlobTable implements ReadonlyMap<BlobId, BlobRecord> {',
      ['textBytes'],
    ),
    ...values('raft/src/state-machine', 'export declare class SessionedStateMachine {', ['isSettled']),
    {
      file: 'raft/src/effects',
      before: 'type Input =',
      after: `type Input = { readonly type: 'aside'; readonly isAside: boolean } |`,
    },
    {
      file: 'raft/src/node',
      before: 'type RaftEvent =',
      after: `type RaftEvent = { readonly type: 'differ'; readonly difference: any; readonly isAside: boolean } | { readonly type: 'agree' } |`,
    },
    { file: 'host/src/ports', before: "'other-group'", after: "'other-group', 'differs'" },
    { file: 'host/src/ports', before: "'certificate'", after: laterWarnings },
    ...values('chat/src/state', 'export interface ChatView {', [...roomEnds, 'deletedAccountCount']),
    ...values('chat/src/model', 'export declare class MessageList {', ['forgotten', 'textBytes', 'forget']),
    ...values('chat/src/model', 'export declare class MessagePage {', ['isFull', 'drop']),
    ...values('chat/src/server/server', 'export interface ChatServer {', ['deleteRoom', 'setRetention']),
    ...values('chat/src/client/client', 'export declare class ChatClient {', ['deleteRoom', 'servers']),
    {
      file: 'chat/src/model',
      before: 'type OutcomeError =',
      after: "type OutcomeError = 'room-unknown' | 'room-not-yours' |",
    },
    { file: 'dfs/src/errors', before: '"DFS_UNREADABLE"', after: '"DFS_UNREADABLE" | "DFS_TIMEOUT"' },
    {
      file: 'dfs/src/messages',
      before: 'type MetaRequest =',
      after: `type MetaRequest = { readonly kind: 'check-copies' } | ${forgetServer}`,
    },
    {
      file: 'dfs/src/messages',
      before: 'type MetaReply =',
      after: `type MetaReply = { readonly kind: 'copies-checked'; readonly copies: number; readonly damaged: number; readonly lostFiles: number } |`,
    },
    ...values('dfs/src/nodejs/store/blob-store', 'export declare class BlobStore {', [
      ...handle,
      'checkFiles',
      'removeUnnamed',
    ]),
    { file: 'dfs/src/meta/commands', before: 'type Command =', after: `type Command = ${forgetServer}` },
    ...values('dfs/src/meta/state', 'export declare class MetaState {', ['forgetServer']),
    ...values('dfs/src/nodejs/client/dfs-client', 'export declare class DfsClient {', [
      'closed',
      'on',
      'events',
      'destroy',
    ]),
    ...values('storage/src/log', 'export interface Log {', ['events', 'closed', '[Symbol.asyncDispose]']),
    ...values('raft/src/node', 'export interface Raft {', ['events', 'close', 'closed']),
    { file: 'storage/src/log', before: 'interface Log {', after: 'interface Log { on(name: any, listener: any): any;' },
    { file: 'raft/src/node', before: 'interface Raft {', after: 'interface Raft { on(name: any, listener: any): any;' },
    ...values('host/src/raft/group-level', 'export declare class GroupLevel {', ['obtain', 'hear']),
    ...values('raft/src/group/keeper', 'export declare class GroupKeeper {', [
      'conflict',
      'permanentLearners',
      'runningStrangers',
      'serversMeant',
      'withIds',
    ]),
    { file: 'raft/src/group/keeper', before: 'readonly groupId: {', after: 'readonly groupId: { label: any;' },
    ...values('host/src/raft/hosted-group', 'export declare class HostedGroup {', [
      'label',
      'strangerWarning',
      'isStoppedByDisk',
    ]),
    ...values('host/src/raft/api', 'export declare const raftApi: {', ['demote']),
    {
      file: 'host/src/errors',
      before: '"RAFT_TRANSFER_FAILED"',
      after: '"RAFT_TRANSFER_FAILED" | "RAFT_LEADER_OLDER"',
    },

    ...values('kv/src/store', 'export declare class Store {', ['skipTo', 'checkNotLost', 'checkWatchable']),
    ...values('kv/src/client/kv', 'export declare class Kv implements AsyncDisposable {', ['closed', 'on', 'events']),
    ...values('kv/src/client/lock', 'export declare class KvLock implements AsyncDisposable {', [
      'close',
      'closed',
      'on',
      'events',
    ]),
    ...values('kv/src/client/lock', 'export declare class KvLease implements AsyncDisposable {', [
      'ttlMs',
      'close',
      'closed',
      'on',
      'events',
    ]),
    { file: 'lab/src/protocols', before: 'OrderingScenario = keyof', after: "OrderingScenario = 'path' | keyof" },
    {
      file: 'tracker/src/client/groups',
      before: 'type TrackerEvent =',
      after: `type TrackerEvent = ${messageEvent}`,
    },
    ...values('tracker/src/server/server', 'export interface Tracker {', ['on', 'events', 'close', 'closed']),
    // Optional fields and a further command. TypeScript cannot compare the generic types of commands unless they are the same.
    ...Object.entries({
      'order: Field<GroupOrder>;': `order: Field<GroupOrder>; isis: ${optionalField}<boolean>;`,
      'OptionalField<GroupOrder>;': `OptionalField<GroupOrder>; isis: ${optionalField}<boolean>;`,
      'readonly ban: {};': banResult,
      'const commandShapes: {': 'const commandShapes: { uninvite: { group: Field<string>; nick: Field<string> };',
    }).map(([before, after]) => ({ file: 'tracker/src/wire/messages', before, after })),
    { file: 'lab/src/protocols', before: 'GmsScenario = keyof', after: "GmsScenario = 'path' | keyof" },
    // An optional field. TypeScript infers another answer unless both types of a setback are the same.
    {
      file: 'core/src/failover',
      before: 'interface Setback {',
      after: 'interface Setback { readonly isCause?: boolean | undefined;',
    },
  ],
  cd3d4ef: [
    ...values('raft/src/budget', 'export declare class Budget {', ['used']),
    ...values('host/src/options', 'extends ListedRole = ListedRole> {', ['names', 'tokens']),
    ...values('host/src/options', 'export interface HostContext {', ['clients']),
    ...values('host/src/raft/hosted-group', 'export declare class HostedGroup {', [
      'server',
      'manager',
      'consistency',
      'lineage',
      'firstLimits',
    ]),
    ...values('raft/src/check/replica-check', 'export declare class ReplicaCheck {', ['resume', 'clear']),
    ...values('raft/src/group/keeper', 'export declare class GroupKeeper {', ['isCountedAsVoter', 'nodeOf']),
    ...values('host/src/raft/server-directory', 'export interface ServerAddresses {', ['node']),
    { file: 'swim/src/effects', before: 'type Effect =', after: "type Effect = { readonly type: 'stream-only' } |" },
    { file: 'host/src/ports', before: "'retiring'", after: "'retiring', 'open-clients'" },
    { file: 'host/src/ports', before: "'differs'", after: "'differs', 'lagging'" },
    ...values('chat/src/view', 'export interface ChatView {', ['deletedAccountCount']),
    ...values('chat/src/server/server', 'export interface ChatServer {', ['local', 'createAccount']),
    { file: 'ordering/src/messages', before: 'type Message =', after: `type Message = ${terms}` },
    { file: 'ordering/src/state', before: 'type Effect =', after: `type Effect = ${disagreement}` },
    ...values('kv/src/store', 'export declare class Store {', ['memory', 'compactionTo']),
    { file: 'dfs/src/messages', before: 'type MetaRequest =', after: `type MetaRequest = ${setReplicas}` },
    { file: 'dfs/src/meta/commands', before: 'type Command =', after: `type Command = ${setReplicas}` },
    // TypeScript cannot compare these types with themselves.
    { file: 'kv/src/backend', before: 'Promise<Carried<Request>>', after: 'Promise<any>' },
    { file: 'kv/src/service', before: 'Promise<Carried<Request>>', after: 'Promise<any>' },
  ],
  a8d621e: [],
};

function values(file: string, before: string, names: readonly string[]): readonly Addition[] {
  return [{ file, before, after: `${before} ${names.map((name) => `readonly ${name}: any;`).join(' ')}` }];
}

/** The types of a release, as they are with what was added since. */
export function withAdditions(release: string, released: Types): Types {
  const names = Object.keys(additions);
  if (!names.includes(release)) throw new Error(`scripts/surface/additions.ts: add ${release}, without additions`);
  const files = { ...released.files };
  for (const since of names.slice(names.indexOf(release))) {
    for (const { file, before, after } of additions[since] ?? []) {
      const name = `@grp/${file}.d.ts`;
      const text = files[name];
      // An earlier release may not have what a later one was added to.
      if (text?.includes(before) !== true && since === release)
        throw new Error(`scripts/surface/additions.ts: ${name} does not have ${before}`);
      if (text !== undefined) files[name] = text.replaceAll(before, after);
    }
  }
  return { ...released, files };
}
