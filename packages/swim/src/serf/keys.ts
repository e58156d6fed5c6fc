// Answers Serf's internal queries, whose names begin with `_serf_` and which the application never sees. Most of them
// manage the encryption keys: a member asks all members to list, install, use or remove a key, and `reportKeys` sums up
// their responses.
import { GrpError, type Keyring } from '@grp/core';
import { decodeSerf, encodeSerf, isMalformed, type SerfMessage } from '@grp/memberlist-wire';
import type { KeyReport, QueryResult } from '../api.ts';
import type { SwimState } from '../protocol/state.ts';
import { responseBytes, responseBytesMax } from './limits.ts';
import { refuse } from './send.ts';

export type KeyAction = keyof typeof keyQueries;

/** The name of the internal query for each key action, without the prefix `_serf_`. */
export const keyQueries = { list: 'list-keys', install: 'install-key', use: 'use-key', remove: 'remove-key' } as const;

type KeyResponseFields = Omit<Extract<SerfMessage, { type: 'key-response' }>, 'type'>;

/** Applies a key request to this node's keyring. Returns the encoded response, which reports success or failure. */
function changeKeyring(keyring: Keyring, action: Exclude<KeyAction, 'list'>, request: Uint8Array): Uint8Array {
  const decoded = decodeSerf(request);
  if (isMalformed(decoded) || decoded.type !== 'key-request') return failed('the key request cannot be read');
  try {
    keyring[action](decoded.key);
  } catch (cause) {
    if (!(cause instanceof GrpError)) throw cause;
    // As in Serf, removing an unknown key succeeds. So a removal that one member missed can be repeated without errors.
    if (action !== 'remove' || cause.code !== 'KEY_UNKNOWN') return failed(cause.message);
  }
  return encodeResponse({ result: true, message: '', keys: [] });
}

/** Returns a response with this node's keys, the primary key first. Keys that do not fit are left out. */
function listKeys(keyring: Keyring, self: string): Uint8Array {
  const all = keyring.keys().map((key) => btoa(String.fromCharCode(...key)));
  const primaryKey = all[0] ?? '';
  for (let count = all.length; count > 0; count--) {
    const message = count === all.length ? '' : `too long: only the first ${count} of ${all.length} keys`;
    const response = encodeResponse({ result: true, message, keys: all.slice(0, count), primaryKey });
    if (responseBytes(self, response) <= responseBytesMax) return response;
  }
  return failed('no key fits into a response');
}

function failed(message: string): Uint8Array {
  return encodeResponse({ result: false, message, keys: [] });
}

/** Sums up the responses to a key request: how many members have each key, and which members reported errors. */
export function reportKeys(responses: QueryResult['responses'], members: number): KeyReport {
  const keys = new Map<string, number>();
  const errors = new Map<string, string>();
  for (const { from, payload } of responses) {
    const response = decodeSerf(payload);
    if (isMalformed(response) || response.type !== 'key-response') {
      errors.set(from, 'the response cannot be read');
      continue;
    }
    if (!response.result) errors.set(from, response.message);
    for (const key of new Set(response.keys)) keys.set(key, (keys.get(key) ?? 0) + 1);
  }
  return { answered: responses.length, members, keys: Object.fromEntries(keys), errors: Object.fromEntries(errors) };
}

function encodeResponse(response: KeyResponseFields): Uint8Array {
  return encodeSerf({ type: 'key-response', ...response });
}

/**
 * Executes an internal query. Returns the response, or undefined if none should be sent.
 * @param name the name of the query, without the prefix `_serf_`
 */
export function respondToInternal(swim: SwimState, name: string, payload: Uint8Array): Uint8Array | undefined {
  const { keyring } = swim;
  if (name === 'ping') return undefined; // its acknowledgement is the response
  if (name === 'conflict') return whoIs(swim, new TextDecoder().decode(payload));
  const action = (Object.keys(keyQueries) as KeyAction[]).find((one) => keyQueries[one] === name);
  if (action === undefined) {
    refuse(swim, 'internal-query');
    return undefined;
  }
  if (keyring === undefined) return failed('no keyring: this member does not encrypt');
  return action === 'list' ? listKeys(keyring, swim.self.name) : changeKeyring(keyring, action, payload);
}

/**
 * Answers the query with which a Serf agent resolves a name conflict, by saying which member this node lists under the
 * name. This node has no vote if the name is its own.
 */
function whoIs(swim: SwimState, name: string): Uint8Array | undefined {
  const member = name === swim.self.name ? undefined : swim.list.get(name);
  if (member === undefined) return undefined;
  const { address, tags, versions, status } = member;
  return encodeSerf({ type: 'conflict', member: { name, address, tags, versions, status: statuses[status] } });
}

/** Translates a member's status into Serf's terms. Serf does not know suspects, and treats them as alive. */
const statuses = { alive: 'alive', suspect: 'alive', down: 'failed', left: 'left' } as const;
