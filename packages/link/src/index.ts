/**
 * The part of the main entry point that does not depend on Node.js. Browsers get only this part.
 *
 * @module
 */
export {
  createLinks,
  type LinkEvent,
  type LinkProgress,
  type Links,
  type LinksOptions,
  type OpenedLinks,
  type RefusingTransport,
} from './links.ts';
export { linkConfig, type LinkSettings } from './config.ts';
export type { Trouble } from './event-queue.ts';
export { sealTransport, type SealOptions } from './sealed.ts';
export type { LinkStats, PeerStats } from './engine.ts';
