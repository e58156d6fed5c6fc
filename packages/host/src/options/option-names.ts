// The hints and log lines of a node are written for the command line, and name flags such as `--key-file`. If a program
// has created the node, `createHost` uses this file to replace the flags with option names such as `keyFile`.
import { GrpError, type Logger } from '@grp/core';

/** The flags that are replaced. Each has an option of the same name in camel case. */
const flags = `advertise allow allow-clients bind data-dir dfs-replicas expect http insecure join key-file label name
  never-vote s3 tls-cert tls-client-ca tls-key token-file web web-behind-proxy`.split(/\s+/);

/**
 * Matches either a whole command or a single flag. Commands are matched only so that the flags in them stay unchanged,
 * and extend to the closing quote or the end of the line. A flag's name is captured, and the match includes a following
 * note such as "(in a program: keyFile)".
 */
const commandOrFlag = /"grp [^"]*"|(?<=: )grp .*|Run: .*|(?<![^\s(])--([a-z][a-z\d-]*)(?: \(in a program: \w+\))?/g;

/**
 * Replaces flags with option names, except inside commands. For example, in
 * `Check --join, and run: grp doctor --peer HOST`, only `--join` is replaced.
 */
export function withOptionNames(text: string): string {
  return text.replaceAll(commandOrFlag, (found, flag: string = '') => {
    if (!flags.includes(flag)) return found;
    return `\`${flag.replaceAll(/-(\w)/g, (_, letter: string) => letter.toUpperCase())}\``;
  });
}

/** The fields of a log line that contain advice written by grp, and so may name flags. */
const textFields = ['hint', 'reason'];

/** Matches the log events of grp's built-in roles. The text of a user-defined role is not ours to reword. */
const ownEvent = /^(?:chat|dfs|gms|kv|network|node|raft|swim|tracker)\./;

/** Wraps a logger so that grp's own log lines name options instead of flags. */
export function loggerWithOptionNames(logger: Logger): Logger {
  return {
    log(level, event, fields) {
      if (!ownEvent.test(event)) return logger.log(level, event, fields);

      let reworded = fields;
      for (const name of textFields) {
        const text = fields?.[name];
        if (typeof text === 'string') reworded = { ...reworded, [name]: withOptionNames(text) };
      }
      logger.log(level, event, reworded);
    },
  };
}

/** Rewords why one of grp's own roles is not ready. */
export function reasonWithOptionNames(role: string, reason: string): string {
  return ownEvent.test(`${role}.`) ? withOptionNames(reason) : reason;
}

/** Rewords the hint of an error. The message stays, because it quotes what the program has passed. */
export function errorWithOptionNames(error: unknown): unknown {
  if (!(error instanceof GrpError)) return error;

  const hint = error.hint === undefined ? undefined : withOptionNames(error.hint);
  if (hint === error.hint) return error;

  const { code, kind, message, context, cause, traits } = error;
  return new GrpError({ code, kind, message, hint, context, cause, traits });
}

/** The command `grp` sets this property on its logger, to tell `createHost` to leave the flags in the messages. */
export const readsFlags = Symbol.for('grp.reads-flags');
