import { once } from 'node:events';
import { request as httpRequest, type IncomingMessage } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { json } from 'node:stream/consumers';
import { keyHolderTls } from '@grp/certificates';
import { onTestFinished } from 'vitest';
import type { Node } from '../../src/node.ts';

export interface HttpResult {
  readonly status: number;
  readonly body: Record<string, unknown>;
}

const keys = new WeakMap<Node, Uint8Array>();

/** Makes `get` and `post` prove to this node that they have this cluster key. */
export function useKey(node: Node, key: Uint8Array): void {
  keys.set(node, key);
}

async function askWithKey(url: string, key: Uint8Array, body?: object): Promise<HttpResult> {
  const sending = body && { method: 'POST', headers: { 'content-type': 'application/json' } };
  const sent = httpsRequest(url.replace('http:', 'https:'), { ...(await keyHolderTls(key)), ...sending, agent: false });
  const [response] = (await once(sent.end(body && JSON.stringify(body)), 'response')) as [IncomingMessage];
  return { status: response.statusCode ?? 0, body: (await json(response)) as HttpResult['body'] };
}

export async function get(node: Node, path: string): Promise<HttpResult> {
  const key = keys.get(node);
  if (key !== undefined) return askWithKey(node.http + path, key);
  const response = await fetch(node.http + path);
  return { status: response.status, body: (await response.json()) as HttpResult['body'] };
}

export async function post(node: Node, path: string, body: object = {}): Promise<HttpResult> {
  const key = keys.get(node);
  if (key !== undefined) return askWithKey(node.http + path, key, body);
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(node.http + path, { method: 'POST', headers, body: JSON.stringify(body) });
  return { status: response.status, body: (await response.json()) as HttpResult['body'] };
}

/** Opens an event stream; resolves once the node has accepted it. */
export function openEvents(node: Node, query = ''): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    const asked = httpRequest(`${node.http}/v1/events${query}`, { agent: false }, resolve);
    asked.on('error', reject);
    asked.end();
    onTestFinished(() => void asked.destroy());
  });
}
