// Runs the jobs from a jobs file (jobs-file.ts) inside a node, and writes their output and failures to the node's log.
// node/run.ts loads this module only if the node has such a file.
import { sanitizeText, type Millis } from '@grp/core';
import { causeText } from '@grp/core/internal';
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
  /** The node's tags, which are matched against each job's option `on`. */
  readonly tags: Readonly<Record<string, string>> | undefined;
}

/** The jobs that a node runs. */
export interface NodeJobs {
  /** Lets running commands continue for up to `waitMs`, and then stops them. Also waits for pending hook calls. */
  close(waitMs?: Millis): Promise<void>;
}

/** The pauses between retries of a hook, which add up to about eight minutes. */
const hookPausesMs = [1, 2, 4, 8, 16, 32, 64, 128, 256].map((seconds) => seconds * 1_000);

/** Schedules the jobs on this node, which must have the role kv. */
export function startJobs(jobs: readonly CommandJob[], { node, logger, tags }: JobHost): NodeJobs {
  const { kv } = node;
  if (kv === undefined) throw new TypeError('the node has no role kv');
  const hooks = new Map<string, Hook>();
  const running = openJobs(kv, {
    host: node.name,
    tags,
    logger,
    blockLimitMs: 0, // commands are separate processes, so they cannot block our event loop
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
