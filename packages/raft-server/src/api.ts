// The HTTP route of the role raft. This file does not import the Raft protocol, so clients can load it cheaply.
import { anyText, asDocument, choice, post, text, type Input } from '@grp/host/api';

const args = { type: choice('', ['put', 'get', 'delete', 'compare-and-set']), key: text('', 1_024) };
const valueText = anyText('', { maxLength: 60_000 });
const flags = { value: valueText, expected: valueText };

/** One operation on the map. */
export type MapRequest = Input<typeof args, typeof flags>;

/** The result of an operation. `holds` is false if a compare-and-set did not find the expected value. */
export interface MapResult {
  readonly holds: boolean;
  readonly value: string | null;
}

/** `POST /v1/raft/map`. Changes must go to the leader. Reads work on any server, and are linearizable. */
export const mapApi = {
  map: post('/v1/raft/map', {
    summary: 'Role `raft`: change the map at the leader, or read it at any server',
    args,
    flags,
    answer: async (execute: (request: MapRequest) => Promise<MapResult>, request) =>
      asDocument('raft.map', { key: request.key, ...(await execute(request)) }),
  }),
};
