import { request as httpRequest, type IncomingMessage } from 'node:http';
import { onTestFinished } from 'vitest';
import type { Node } from '../../src/node.ts';

export interface HttpResult {
  readonly status: number;
  readonly body: Record<string, unknown>;
}

export async function get(node: Node, path: string): Promise<HttpResult> {
  const response = await fetch(node.http + path);
  return { status: response.status, body: (await response.json()) as HttpResult['body'] };
}

export async function post(node: Node, path: string, body: object = {}): Promise<HttpResult> {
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
