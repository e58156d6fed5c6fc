// The lines of docs/service.md that make spans, with the real OpenTelemetry SDK.
import { execFile } from 'node:child_process';
import { rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { readPrograms, projectForPrograms } from '../release/readme-programs.ts';

const root = join(import.meta.dirname, '../..');
/** `npm test` has built the packages, which then load faster. */
const conditions = process.env['TEST_BUILT'] === undefined ? ['--conditions=@grp/source'] : [];

/** Two requests run at the same time. Each has one call that succeeds, and one that fails. */
const service = `
import { context, trace } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace';
import { openDfs } from '@grp/dfs-server';
import './tracing.js';

const exporter = new InMemorySpanExporter();
const provider = new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] });
context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
trace.setGlobalTracerProvider(provider);

const files = await openDfs({ bind: '127.0.0.1:0', dataDir: 'files', replicas: 1 });
const serve = (name) =>
  trace.getTracer('service').startActiveSpan(name, async (span) => {
    await files.put(name, Buffer.from('hunter2'));
    await files.read('hunter2').catch(() => {});
    span.end();
  });
await Promise.all([serve('ann'), serve('bob')]);
await files.close();

await provider.forceFlush();
const spans = exporter.getFinishedSpans();
const children = (parent) =>
  spans
    .filter((span) => span.parentSpanContext?.spanId === parent.spanContext().spanId)
    .map(({ name, status, attributes, events }) => ({ name, status, attributes, events }));
const requests = spans.filter(({ name }) => !name.includes('.'));
console.log(JSON.stringify(Object.fromEntries(requests.map((span) => [span.name, children(span)]))));
`;

test('the manual turns each call into a span below its request, without values', { timeout: 120_000 }, async () => {
  const cwd = projectForPrograms();
  onTestFinished(() => rmSync(cwd, { recursive: true, force: true }));
  rmSync(join(cwd, 'node_modules/@opentelemetry'), { recursive: true, force: true });
  symlinkSync(join(root, 'node_modules/@opentelemetry'), join(cwd, 'node_modules/@opentelemetry'));
  const lines = readPrograms(join(root, 'docs/service.md')).find(({ code }) => code.includes('tracingChannel'));
  writeFileSync(join(cwd, 'tracing.js'), lines?.code ?? '');
  writeFileSync(join(cwd, 'service.js'), service);

  const { stdout } = await promisify(execFile)(process.execPath, [...conditions, 'service.js'], { cwd });

  const empty = { attributes: {}, events: [] };
  const calls = [
    { name: 'dfs.put', status: { code: 0 }, ...empty },
    { name: 'dfs.read', status: { code: 2, message: 'DFS_NOT_FOUND' }, ...empty },
  ];
  expect(JSON.parse(stdout)).toEqual({ ann: calls, bob: calls });
});
