// How `grp node start` says that its node works: with a view for a person, or with one line for a program.
import { existsSync } from 'node:fs';
import { systemClock } from '@grp/core';
import type { Node } from '@grp/node';
import { dirOf, type GlobalFlags, type GrpCommand } from '../../frame/base.ts';
import { document, tableWidth } from '../../frame/output.ts';
import { resolveNode } from '../../client/cluster-state.ts';
import { consoleFolder } from '../console/page.ts';
import type { Start } from './first-screen.ts';
import type { ReadyDocument } from './run.ts';
import { briefMs, TerminalView } from './terminal-view.ts';

/** The view for a terminal. Undefined: a program reads the output, or the person has asked for the log. */
export async function viewFor(
  grp: GrpCommand,
  flags: Start['flags'] & Pick<GlobalFlags, 'dir'>,
  dfsReplicas: number | undefined,
): Promise<TerminalView | undefined> {
  const wantsLog = (flags['log-level'] ?? flags['log-format']) !== undefined;
  if (!process.stdout.isTTY || grp.jsonEnabled() || wantsLog) return undefined;

  const asked = await resolveNode(undefined, dirOf(flags)).catch(() => undefined);
  return new TerminalView({
    start: { flags, defaultUrl: asked?.url, dfsReplicas, hasConsole: existsSync(consoleFolder()) },
    page: () => ({ colours: grp.colours, width: tableWidth(process.stdout) ?? 80 }),
    print: (text) => grp.print(text),
    clock: systemClock(),
  });
}

/**
 * Prints the document, or the sentence. Scripts wait for "is ready", so a node that lacks a leader still prints these
 * words when it has one.
 */
export function announce(grp: GrpCommand, ready: ReadyDocument, node: Node): void {
  if (grp.jsonEnabled()) return grp.emit(document('grp.node.ready/1', ready));

  const roles = Object.entries(ready.ports)
    .filter(([role]) => role !== 'http')
    .map(([role, port]) => `${role} on port ${port}`);
  const web = ready.web === undefined ? '' : `; web page at ${ready.web}`;
  const print = (reason: string | undefined): void => {
    const state = reason === undefined ? 'ready' : 'running';
    grp.print(`${ready.name} is ${state}: ${roles.join(', ')}; HTTP at ${ready.http}${web}. Ctrl-C leaves.`);
    if (reason !== undefined) grp.print(`It cannot serve yet, because ${reason}.`);
  };
  if (ready.waitsFor !== undefined) print(ready.waitsFor);
  else if (node.status().ready) return print(undefined);

  const late = setTimeout(() => {
    const [first] = node.status().notReady;
    if (first !== undefined && ready.waitsFor === undefined) print(first.reason);
  }, briefMs);
  // The event `ready` would be missing if the node was not ready only between two of its own checks.
  const poll = setInterval(() => {
    const { ready: isReady, state } = node.status();
    if (!isReady && (state === 'running' || state === 'starting')) return;
    clearTimeout(late);
    clearInterval(poll);
    if (isReady) print(undefined);
  }, pollIntervalMs);
}

const pollIntervalMs = 100;
