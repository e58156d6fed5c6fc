import { GrpError, type Clock } from '@grp/core';
import { jsonLines, type HttpReply, type HttpStreams } from '@grp/host/api';
import { kvError, watchLines, type JsonObject, type KvService } from '@grp/kv/internal';

interface WatchParts {
  readonly service: KvService;
  readonly clock: Clock;
  readonly hasLeader?: () => boolean;
}

const format = { ...jsonLines, contentType: 'application/x-ndjson' };

/**
 * Serves `POST /v1/kv/watch`: streams changes as lines of JSON until the client or the server ends the response.
 * @throws GrpError before the first line: the errors of `watchLines`, and KV_WATCHERS_FULL if too many streams are open
 */
export async function serveWatches(
  streams: HttpStreams,
  reply: Pick<HttpReply, 'raw'>,
  body: JsonObject,
  { service, ...options }: WatchParts,
): Promise<void> {
  try {
    const stream = streams.open(reply, format);
    await stream.send(watchLines(service, body, { ...options, signal: stream.signal, inPieces: true }));
  } catch (cause) {
    if (!(cause instanceof GrpError) || cause.code !== 'NODE_EVENTS_FULL') throw cause;
    // Use KV_WATCHERS_FULL, because that code makes clients try a different server.
    throw kvError('KV_WATCHERS_FULL', { context: cause.context, hint: cause.hint });
  }
}
