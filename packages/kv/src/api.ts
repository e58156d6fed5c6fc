// The entry point `@grp/kv/api`, which has only the HTTP client. The `grp` command and `@grp/client` import it instead of
// the main entry point, to avoid loading the server code.
export { kvError } from './errors.ts';
export { listInPages } from './client/pages.ts';
export { addressesOf, clientChecks, connectKv, connectWithBytes, loginOf } from './http/connect.ts';
export { defaultTransport, httpTransport, refusalOf, requestSender } from './http/transport.ts';
export type { PostBytes, Request } from './http/transport.ts';
