// The entry point `@grp/kv/api`, which has only the HTTP client. The `grp` command imports it instead of the main entry
// point, to avoid loading the server code.
export { kvError } from './errors.ts';
export { connectKv } from './http/connect.ts';
export { httpTransport } from './http/transport.ts';
