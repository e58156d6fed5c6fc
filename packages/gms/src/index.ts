/**
 * The part of the main entry that does not need Node.js. Browsers get only this part.
 *
 * @module
 */
export { jsonCodec } from '@grp/core';
export { createGroup } from './group.ts';
export type {
  BatchOptions,
  DeliveredBatch,
  DeliveredMark,
  Delivery,
  DeliveryLevel,
  FailureDetector,
  Group,
  GroupEvent,
  GroupEvents,
  GroupHandle,
  GroupMember,
  GroupOptions,
  GroupPorts,
  GroupStatus,
  GroupVerification,
  JoinOptions,
  Links,
  LocalGroup,
  MulticastOptions,
  OpenedGroup,
  QuorumRule,
  Receipt,
  SeedResolver,
  StateTransfer,
  TypedGroupOptions,
  View,
  ViewChange,
} from './api.ts';
export { valueState, type ValueState } from './driver/value-state.ts';
export { gmsConfig, type GmsConfig } from './config.ts';
export { createHeartbeatDetector, heartbeatConfig } from './heartbeat.ts';
export type { HeartbeatConfig, HeartbeatDetector, HeartbeatOptions } from './heartbeat.ts';
