import { causeText, sanitizeText, type Millis } from '@grp/core';
import { openJobs } from '@grp/jobs';
import type { Node, NodeLogger } from '@grp/node';
import { runJobCommand } from './command-job.ts';
import { loggedStreams } from './command-streams.ts';
import { Hook } from './hook.ts';
import type { CommandJob } from './jobs-file.ts';

export { readJobsFile } from './jobs-file.ts';

interface JobHost {
  readonly node: Node;
  readonly logger: NodeLogger;
  readonly tags: Readonly<Record<string, string>> | undefined;
}

/** The jobs that a node runs. */
interface NodeJobs {
  /** Lets running commands continue for `waitMs`, and then stops them. */
  close(waitMs?: Millis): Promise<void>;
}

/** A hook is tried for about eight minutes. */
const hookPausesMs = [1, 2, 4, 8, 16, 32, 64, 128, 256].map((seconds) => seconds * 1_000);

/** Runs the jobs of a file on this node. */
export function startJobs(jobs: readonly CommandJob[], { node, logger, tags }: JobHost): NodeJobs {
  const { kv } = node;
  if (kv === undefined) throw new TypeError('the node has no role kv');
  const hooks = new Map<string, Hook>();
  const running = openJobs(kv, {
    host: node.name,
    tags,
    logger,
    blockLimitMs: 0, // commands run in processes of their own
    onError: (error, job) => logger.log('warn', 'job.failed', { job: job ?? '', error: causeText(error) }),
    onChange: (news) => hooks.get(news.name)?.notify(news),
  });
  for (const { name, command, options, hook } of jobs) {
    const onFailure = (error: string): void => logger.log('warn', 'job.hook-failed', { job: name, error });
    if (hook !== undefined) hooks.set(name, new Hook(hook, { pausesMs: hookPausesMs, onFailure }));
    const onLine = (line: string): void =>
      logger.log('info', 'job.output', { job: name, text: sanitizeText(line, { lengthMax: 1_000 }) });
    running.schedule(name, options, async (context) => runJobCommand(command, context, await loggedStreams(onLine)));
  }
  return {
    async close(waitMs = 0) {
      await running.close({ waitMs });
      await Promise.all([...hooks.values()].map((hook) => hook.settle(AbortSignal.abort())));
    },
  };
}
