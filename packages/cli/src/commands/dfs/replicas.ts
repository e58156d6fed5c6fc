// The commands `grp dfs repair`, which checks all replicas, and `grp dfs setrep`, which changes the replication factor
// of stored files.
//
// Neither command copies any data. The "master", which is the leader of the store's metadata, creates and deletes
// replicas in the background. A command only starts the work, and then polls the master's repair status until the work
// is done or has stalled (see `untilCopied`).
//
// In a "check", each file server reads all its replicas and reports the damaged ones to the master. `dfs repair` starts
// a check under a random id, and repeats the request with that id until every server has a result.
//
// In the repair status, `underReplicated` and `overReplicated` count the versions with too few or too many replicas,
// `corrupt` those with a corrupt replica, and `lost` those with no good one. `gone` names some of the lost versions.
//
// Both commands may fail over to another node (`oneNode: false`). `shared` lists the flags that may also come from the
// environment. See frame/traits.ts.
import { setTimeout as pause } from 'node:timers/promises';
import { defined, plural } from '@grp/core/internal';
import { dfsApi, repairText, type RepairDocument } from '@grp/dfs-server/api';
import { invocation } from '../../frame/errors.ts';
import { command, type GlobalFlags } from '../../frame/base.ts';
import { unicodeVariants } from './files.ts';
import { argument, optionalArgument, toggle, duration } from '../../frame/flags.ts';
import { parseWhole } from '../../frame/values.ts';
import { document } from '../../frame/output.ts';
import { DfsCommand } from './base.ts';

/** The interval at which the commands poll for progress. */
const checkPollMs = 100;
/**
 * By default, a repair is considered stalled after this many polls without progress. A check that takes more polls than
 * this is polled less often from then on.
 */
const stalledPollsMax = 20;

/** The options of `untilCopied`. */
interface CopyWait {
  /**
   * True if a check has just found damaged replicas. The status `idle` then does not end the wait, because the master
   * first has a reported replica read again, and can appear idle in the meantime.
   */
  readonly isDamaged?: boolean;
  /** The wait ends after this many consecutive polls without progress. */
  readonly stillMax?: number;
  readonly onStatus?: (status: RepairDocument) => void;
}

abstract class ReplicasCommand extends DfsCommand {
  /**
   * Starts a check on all file servers. With `waits`, also waits for its results and for the repairs that follow, and
   * sets the exit code to 1 if a version cannot be repaired.
   *
   * Returns the fields to add to the repair status: `checking` names the servers that have started the check,
   * `notAsked` those that could not be asked, and `checked` has the results.
   */
  async check(flags: GlobalFlags, waits: boolean) {
    // The response has results (`checked`) only if the request gives the check an id.
    const input = { everywhere: true, ...(waits && { check: crypto.randomUUID() }) };
    const ask = () => this.ask(flags, (client) => client.ask(dfsApi.checkAll, input));
    const reply = await this.#untilChecked(ask);
    const { checking, notAsked } = reply;
    const isDamaged = reply.checked?.some(({ damaged }) => damaged > 0) ?? false;
    const finalStatus = reply.checked && (await this.untilCopied(flags, { isDamaged }));

    // Fetch the results again, because only after the repair is it known which corrupt replicas cannot be replaced. A
    // node that has restarted has forgotten its result, so keep its earlier result.
    const later = isDamaged ? (await ask()).checked : undefined;
    const checked = reply.checked?.map((one) => later?.find(({ node }) => node === one.node) ?? one);

    // If versions are named as lost, the report lists them. Otherwise, say how to find out which are affected.
    const hasNamedLosses =
      finalStatus?.gone !== undefined || checked?.some(({ unrepairable }) => unrepairable !== undefined);
    if (hasNamedLosses || finalStatus?.isStuckOnCorruption) process.exitCode = 1;
    if (!hasNamedLosses && finalStatus?.isStuckOnCorruption) {
      this.say(
        `The repair finds no intact replica of some versions. To save the readable files and list the others: ${invocation()} dfs export DIR`,
      );
    }

    return defined({ checking, notAsked, checked });
  }

  /** Polls until each server that is checking has a result. Returns immediately if the response has no `checked`. */
  async #untilChecked<Check extends Partial<Record<'checked' | 'checking', readonly unknown[] | undefined>>>(
    ask: () => Promise<Check>,
  ) {
    let reply = await ask();
    for (let count = 0; (reply.checked?.length ?? Infinity) < (reply.checking?.length ?? 0); count++) {
      if (count === stalledPollsMax) this.say('The nodes read their replicas. After Ctrl-C, they continue.');
      await pause(count < stalledPollsMax ? checkPollMs : 10 * checkPollMs);
      reply = await ask();
    }
    return reply;
  }

  /**
   * Polls the repair status until the master is idle, and returns the last status. Some replicas can never be replaced,
   * so the wait also ends if nothing has changed for `stillMax` polls, and no replica is being copied or verified.
   *
   * In the result, `isStuckOnCorruption` is true if some version appears to have only corrupt replicas left.
   */
  async untilCopied(flags: GlobalFlags, { isDamaged = false, stillMax = stalledPollsMax, onStatus }: CopyWait) {
    let lastProgress = '';
    let stillCount = 0;
    for (; ; await pause(checkPollMs)) {
      const status = await this.request(dfsApi.repair, {}, flags);
      const { idle, copying, copiesDone, underReplicated, overReplicated, lost, corrupt = 0 } = status;
      // A "move" is a copy that only balances the servers, and the command does not wait for it. The master reports
      // moves only while no repair is running, so any copies at that time are not progress.
      const isMoving = status.movesRemaining !== undefined;
      const progress = [idle, isMoving ? 'moving' : copiesDone, underReplicated, overReplicated, corrupt].join(' ');
      // A reported replica counts as good until its server has read it again, which takes long for a large file.
      const isWorking = (copying > 0 && !isMoving) || status.verifying !== undefined;
      stillCount = !isWorking && progress === lastProgress ? stillCount + 1 : 0;
      lastProgress = progress;

      if ((idle && !isDamaged) || stillCount >= stillMax) {
        return { ...status, isStuckOnCorruption: lost > 0 && corrupt > 0 };
      }
      onStatus?.(status);
    }
  }
}

/** The minimum time between two progress messages of `dfs setrep`. */
const progressMs = 1_000;

export const DfsSetrep = command(ReplicasCommand, {
  summary: 'Raise the replication factor of stored files',
  description: `Changes the replication factor of all versions of the files and S3 objects whose names start with PREFIX, and waits until the new replicas are stored. If the command is interrupted, run it again. New files still get the factor from the nodes' --dfs-replicas flag.
Exit code 1: replicas are still missing, and the store is making no progress or has too few running servers.`,
  examples: {
    'Keep three replicas, after growing from one server to three': 'grp dfs setrep 3',
    'Fewer replicas for one directory': 'grp dfs setrep 2 logs/ --lower --json',
  },
  args: {
    replicas: argument('replication factor: 1 to 16'),
    prefix: optionalArgument('change only the files whose names start with PREFIX (default: all files)'),
  },
  flags: {
    lower: toggle('also change versions with a higher factor, and delete their surplus replicas'),
    'no-wait': toggle('do not wait for the new replicas'),
  },
  oneNode: false,
  shared: { sets: ['no-wait'], deletes: ['lower'] },
  async run({ args, flags }) {
    const { prefix = '' } = args;
    const replicas = parseWhole(args.replicas, 1, 16);
    let reportedAt = performance.now();
    const report = (line: string): void => {
      if (performance.now() - reportedAt < progressMs) return;
      reportedAt = performance.now();
      this.say(line);
    };

    // Change the factor page by page, for each Unicode form of the prefix. Of the versions `found`, `higher` counts
    // those that keep a higher factor because --lower is not set.
    const counts = { found: 0, changed: 0, higher: 0 };
    for (const form of [prefix, ...unicodeVariants(prefix)]) {
      for (let cursor: object | undefined = {}; cursor !== undefined;) {
        const input: { replicas: number; prefix: string; lower: boolean } = {
          replicas,
          prefix: form,
          lower: flags.lower,
          ...cursor,
        };
        const page = await this.ask(flags, (client) => client.ask(dfsApi.setrep, input));
        for (const count of ['found', 'changed', 'higher'] as const) counts[count] += page[count];
        cursor = page.next;
        report(`${plural(counts.changed, 'version')} changed so far.`);
      }
    }
    const { found, changed, higher } = counts;
    if (found === 0 && prefix !== '') {
      throw (await import('@grp/dfs/internal')).dfsError('DFS_NOT_FOUND', {
        context: { name: `${prefix}…` },
        hint: `No name begins with this prefix. To list the files: ${invocation()} dfs ls`,
      });
    }

    // Wait for the master to create and delete replicas.
    const onStatus = ({ underReplicated, overReplicated }: RepairDocument): void => {
      if (underReplicated > 0) report(`Replicas are missing for ${plural(underReplicated, 'version')}.`);
      else if (overReplicated) report(`Surplus replicas remain for ${plural(overReplicated, 'version')}.`);
    };
    const finalStatus = flags['no-wait']
      ? undefined
      : await this.untilCopied(flags, { stillMax: 5 * stalledPollsMax, onStatus });
    // If fewer servers run than the new factor needs, the repair status does not count the replicas that have no server
    // to go to. In that case, all versions that were found are short of replicas.
    const running = finalStatus?.servers.filter(({ up }) => up).length ?? replicas;
    const isShort = running < replicas && found > 0;
    const underReplicated = isShort ? found : finalStatus?.underReplicated;
    if (underReplicated) process.exitCode = 1;

    const response = document('grp.dfs.setrep/1', {
      replicas,
      prefix,
      ...counts,
      ...defined({ underReplicated, overReplicated: finalStatus?.overReplicated }),
    });
    const statusCommand = `${invocation()} dfs repair --status`;
    const why = isShort
      ? `The store has only ${plural(running, 'running file server')}, and makes them when more run.`
      : `See why: ${statusCommand}`;
    return this.show(response, () =>
      [
        changed === 0
          ? `No version needs a change.`
          : `Set the replication factor of ${plural(changed, 'version')} to ${replicas}.`,
        higher > 0 && `Left ${plural(higher, 'version')} at a higher factor. To change that, add --lower.`,
        underReplicated === undefined &&
          `The store ${flags.lower ? 'adjusts' : 'makes'} the replicas now. To watch it: ${statusCommand}`,
        underReplicated === 0 && changed > 0 && 'All replicas are stored.',
        finalStatus?.overReplicated &&
          `Surplus replicas remain for ${plural(finalStatus.overReplicated, 'version')}. The store first verifies the replicas that stay. To watch it: ${statusCommand}`,
        underReplicated && `Replicas are still missing for ${plural(underReplicated, 'version')}. ${why}`,
      ]
        .filter(Boolean)
        .join('\n'),
    );
  },
});

const watchMsDefault = 500;

export const DfsRepair = command(ReplicasCommand, {
  summary: 'Check all stored files, or show the state of the repair',
  description: `Makes the nodes read every replica, and replace those that are corrupt or missing. The nodes also do this automatically, at regular intervals and when a node fails.
The command waits until the check and the repairs have finished. It shows what each node found, and lists the nodes that it could not ask.
Exit code 1: the content of a file is lost, or its last replica is corrupt. While a file server is down, the exit code can be 0 even in these cases.
With --status, the command only shows the state of the repair. "Idle" means that there is nothing to copy or delete. If too few file servers are running, a version can still lack replicas; "grp dfs stat" shows the replicas of a file.
"Moving" means that replicas are being spread evenly over the servers, for example after you have added a server. The command does not wait for these moves. In JSON, the field "idle" ignores them, and "movesRemaining" estimates how many are left.`,
  examples: {
    'Show the state': 'grp dfs repair --status',
    'Watch the state': 'grp dfs repair --status --watch --json',
    'Check everything now': 'grp dfs repair',
  },
  flags: {
    status: toggle('show the state of the repair, without starting a check'),
    'no-wait': toggle('start the check, but do not wait for it to finish'),
    watch: toggle('update the output until Ctrl-C'),
    interval: duration('how often --watch updates (default: 500ms)'),
  },
  oneNode: false,
  shared: { sets: ['status', 'no-wait', 'watch', 'interval'] },
  async run({ flags }) {
    const { terminal } = this;
    const waits = !flags.status && !flags['no-wait'] && !flags.watch;
    const checkFields = flags.status ? undefined : await this.check(flags, waits);
    const fetch = async () => {
      const status = await this.request(dfsApi.repair, {}, flags);
      if (waits && status.gone !== undefined) process.exitCode = 1;
      return { ...status, ...checkFields };
    };
    const draw = (status: RepairDocument): string => repairText(status, terminal);
    return this.showLive(flags, {
      fetch,
      draw,
      intervalMs: flags.interval ?? watchMsDefault,
      write: (status) => (this.jsonEnabled() ? this.emit(status) : this.print(draw(status))),
      // With `--json` or without a terminal, `--watch` prints a status only when this key changes. The key ignores all
      // details of a server except whether it is up.
      key: ({ servers, ...status }) => JSON.stringify([status, servers.map(({ node, up }) => [node, up])]),
    });
  },
});
