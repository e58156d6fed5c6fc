// For other packages of grp. These names can change in any release.
export { swimEventBody, SwimRequests } from './swim-requests.ts';
export { portsTag } from './ports-tag.ts';
export { swimMetrics } from './role.ts';
