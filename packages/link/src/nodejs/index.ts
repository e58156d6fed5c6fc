/**
 * Opens reliable links on a UDP socket of Node.js.
 *
 * {@link openLinks} returns links on which you send and receive.
 *
 * @module
 */
export { openLinks, type OpenLinksOptions } from './open.ts';
