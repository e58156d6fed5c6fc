// The entry point `@grp/kv/api`, which has only the HTTP client. The `grp` command and `@grp/client` import it instead of
// the main entry point, to avoid loading the server code.
export { kvError } from './errors.ts';
export { addressesOf, clientChecks, connectKv, loginOf } from './http/connect.ts';
export { httpTransport, refusalOf, requestSender, type Request } from './http/transport.ts';
