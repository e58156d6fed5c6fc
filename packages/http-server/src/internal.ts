// For other packages of grp. These names can change in any release.
export { createServer, isCrossSite, isLink, isLivenessProbe, isSameOrigin, listen } from './server.ts';
export { eventRoutes } from './event-routes.ts';
export { nodeRoutes } from './host-routes.ts';
