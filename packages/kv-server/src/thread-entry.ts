import { serveKvThread } from './serve-thread.ts';

/**
 * The entry point of the thread for `openKv({ thread: true })`. The thread imports this file by the URL in `module`.
 */
export const entry = { module: import.meta.url, serve: serveKvThread };
