// The role's HTTP routes. Importing them does not load the tracker itself.
export { policyText, trackerApi } from './routes.ts';
