// For other packages of grp. These names can change in any release.
export { guardApi, isCrossSite, isLink, isLivenessProbe, isSameOrigin, maySeeStatus, sentToken } from './guard.ts';
export { createServer, listen } from './server.ts';
export { eventRoutes } from './event-routes.ts';
export { nodeRoutes } from './host-routes.ts';
