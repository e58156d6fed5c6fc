/**
 * Reliable, ordered messages over datagrams.
 *
 * {@link openLinks} opens {@link Links} on a UDP socket, on which you send and receive. In a browser, use
 * {@link createLinks}, which runs links on your own transport and clock.
 *
 * @module
 */
export * from '../index.ts';
export { openLinks, type OpenLinksOptions } from './index.ts';
