import type { Exceptions } from './compare.ts';

/** Interfaces that programs get from grp and hand back, but do not implement. A release can give them further members. */
const madeByGrp: readonly string[] = [
  'ChatView',
  'HostContext',
  'HostControl',
  'Log',
  'Raft',
  'Replicated',
  'ResolvedOptions',
];

/** The first two previews show these through classes that no entry exports. */
const ofPreviews = [
  // Only the state changes its tables.
  ...['addHolder', 'deficient', 'excess', 'removeHolder'].map((name) => `MetaState.${name}`),
  // The simulated file store had a log of its own, and now runs on Raft.
  ...['appliedIndex', 'apply', 'files', 'leaderChanged'].map((name) => `DfsNode.${name}`),
  'DfsRun.checkers',
  'Trouble.delayMs',
];

/** By release, the members that are not compared. Add none that a program can use: bring it back instead. */
const unchecked: Readonly<Record<string, readonly string[]>> = {
  ea23c49: [
    ...ofPreviews,
    'DfsNode.standing',
    // Its type has the help texts and the protected methods of each command. The record has all commands and flags.
    'COMMANDS',
    // The tables of a class that no entry exports. Only the state changes them.
    ...['blobs', 'files', 'requests'].map((name) => `MetaState.${name}`),
    // Only the lab starts its members.
    ...['letters', 'messages', 'nextSerial', 'packets', 'tap', 'tell'].map((name) => `MemberEnvironment.${name}`),
    // One of its cases no longer occurs.
    'Effect.output',
  ],
  b3ef1ef: [...ofPreviews, 'BlobTable.changeHolders', 'FileTable.set'],
  // The result depends on the question, and there is a further question.
  ceb86d0: ['HostedGroup.ask'],
};

/** Before 0.3.0, the `close` of clients returned `void`. No type fits both such a fake and a caller that awaits it. */
const withVoidClose: ReadonlySet<string> = new Set(['ea23c49', 'b3ef1ef', '508310f', 'ceb86d0', 'cd3d4ef']);

/** What the comparison with a release takes on trust. */
export function exceptionsOf(release: string): Exceptions {
  return { madeByGrp, unchecked: unchecked[release] ?? [], checksImplementations: !withVoidClose.has(release) };
}
