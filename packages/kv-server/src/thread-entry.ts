import { serveKvThread } from './serve-thread.ts';

/** What the thread of `thread: true` runs. It loads this file by `module`. */
export const entry = { module: import.meta.url, serve: serveKvThread };
