// The messages of a node name flags. For a program, they are reworded to name its options.
import { GrpError, type Logger } from '@grp/core';

/** The flags whose options have the same names, in camel case. */
const flags = `advertise allow allow-clients bind data-dir dfs-replicas expect http join key-file label name never-vote
  raft-plaintext s3 tls-cert tls-client-ca tls-key token-file web web-behind-proxy`.split(/\s+/);

/** A command reaches to its closing quote or to the end of the text. Or else a flag, perhaps with its option beside it. */
const commandOrFlag = /"grp [^"]*"|(?<=: )grp .*|Run: .*|(?<![^\s(])--([a-z][a-z\d-]*)(?: \(in a program: \w+\))?/g;

/** Example: `Check --join, and run: grp doctor --peer HOST` names the option `join`, and keeps the command. */
export function withOptionNames(text: string): string {
  return text.replaceAll(commandOrFlag, (found, flag: string = '') => {
    if (!flags.includes(flag)) return found;
    return `\`${flag.replaceAll(/-(\w)/g, (_, letter: string) => letter.toUpperCase())}\``;
  });
}

/** The fields of a log line that have sentences of grp. */
const textFields = ['hint', 'reason'];

/** The events of grp's own roles. Those of a program's role have the program's words. */
const ownEvent = /^(?:chat|dfs|gms|kv|network|node|raft|swim|tracker)\./;

/** Rewords the lines of a log. */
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

/** Marks the logger of the command `grp`. Its node keeps the flags in its messages. */
export const readsFlags = Symbol.for('grp.reads-flags');
