/**
 * Multicast groups whose members deliver the same messages in the same order. In Node.js, open a member with
 * `@grp/gms/node`.
 *
 * {@link Group} is a member, {@link View} lists the members, and {@link Delivery} is a delivered message.
 * {@link valueState} gives your state to new members. {@link createGroup} runs a member on your own network and clock.
 *
 * @module
 */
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
export { valueState, type ValueState } from './application-state.ts';
export { gmsConfig, type GmsConfig } from './config.ts';
export { createHeartbeatDetector, heartbeatConfig } from './heartbeat.ts';
export type { HeartbeatConfig, HeartbeatDetector, HeartbeatOptions } from './heartbeat.ts';

export {
  /** @deprecated It belongs to the demo of the role `gms`. Import it from `@grp/gms/protocol`. */
  Worker,
  /** @deprecated Import it from `@grp/gms/protocol`. */
  describeMessage,
  /** @deprecated It belongs to the demo of the role `gms`. Import it from `@grp/gms/protocol`. */
  nextColour,
  /** @deprecated It belongs to the demo of the role `gms`. Import it from `@grp/gms/protocol`. */
  type Colour,
  /** @deprecated Import it from `@grp/gms/protocol`. */
  type MessageDescription,
} from './protocol.ts';
