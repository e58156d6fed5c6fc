/**
 * Multicast groups whose members deliver the same messages in the same order.
 *
 * {@link openGroup} opens a member, a {@link Group}. With {@link jsonCodec}, its messages are values. {@link View} lists
 * the members, and {@link Delivery} is a delivered message. {@link valueState} gives your state to new members. In a
 * browser, use {@link createGroup}, which runs a member on your own network and clock.
 *
 * @module
 */
export * from '../index.ts';
export { openGroup, type OpenGroupOptions, type OpenTypedGroupOptions } from './open.ts';
