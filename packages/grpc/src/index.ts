/**
 * A gRPC server that needs little CPU time for a call.
 *
 * {@link GrpcServer} serves your methods, {@link serveUnary} makes one, and {@link StatusError} fails a call.
 *
 * @module
 */
export { type CallHandlers, type GrpcCall, serveUnary } from './call.ts';
export type { LateResponse, UnaryAnswer, UnaryResponse } from './call.ts';
export { Health } from './services.ts';
export { reflection } from './services.ts';
export { GrpcServer, type GrpcMethod, type GrpcMethods, type GrpcServerOptions, type GrpcServerTls } from './server.ts';
export { StatusError, status, type GrpcStatus } from './status.ts';
