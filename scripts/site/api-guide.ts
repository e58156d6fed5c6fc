// Arranges the API reference so that readers first see what most programs need. api.ts calls this on typedoc's model of
// the packages, before it is rendered.
//
// An "entry" is a module that users can import, such as `@grp/swim` or `@grp/raft/protocol`. The `@module` comment at
// its top, the "head comment", links to its most important exports. These "main names" are listed first, under "Start
// here". The low-level entries, which few programs need, come after the others.
//
// This file also fills in descriptions where typedoc would show none, and has two of the checks that `npm run
// lint:docstrings` runs.
import {
  Comment,
  ReferenceType,
  ReflectionGroup,
  ReflectionKind,
  ReflectionType,
  type CommentDisplayPart,
  type DeclarationReflection,
  type ParameterReflection,
  type ProjectReflection,
  type Reflection,
} from 'typedoc';
import { tiers } from './tiers.ts';

/** Matches the low-level entries. */
const lowLevel = /\/(?:protocol|wire|checkers|conformance|runs|trace)$/;

/** Default descriptions for options that mean the same in every package, so that these need no doc comment. */
const commonOptions: ReadonlyMap<string, string> = new Map([
  ['clock', 'The source of time and timers.'],
  ['config', 'Settings that replace the defaults.'],
  ['logger', 'Gets the log events.'],
  ['preset', 'A named set of timings.'],
  ['random', 'The source of random numbers.'],
  ['signal', 'Cancels the call when it is aborted.'],
  ['timeoutMs', 'How long the call may wait, in milliseconds.'],
]);

const isHighLevel = (entry: string): boolean => !lowLevel.test(entry);
const folderOf = (entry: string): string => entry.split('/')[1] ?? '';
const text = (words: string): CommentDisplayPart[] => [{ kind: 'text', text: words }];

/**
 * Sorts entries with the low-level entries last, and then by the package order in tiers.ts. The order
 * matters because typedoc documents a name under the first entry that exports it.
 */
export function compareEntries(one: string, other: string): number {
  const folders = tiers.flatMap((tier) => tier.folders);
  const rank = (entry: string): number =>
    (isHighLevel(entry) ? 0 : 1) * folders.length + folders.indexOf(folderOf(entry));
  return rank(one) - rank(other) || one.localeCompare(other);
}

/** Returns the exports of an entry that its head comment links to, in the order of the links. */
function mainNames({ comment, children = [] }: DeclarationReflection): readonly DeclarationReflection[] {
  const linked = (comment?.summary ?? []).filter(({ kind }) => kind === 'inline-tag').map((part) => part.text);
  return [...new Set(linked)].flatMap((name) => children.filter((child) => child.name === name));
}

/**
 * Returns a message for each high-level entry whose head comment links to none of its exports, and for each low-level
 * entry that has no head comment.
 */
export function unexplainedEntries({ children = [] }: ProjectReflection): readonly string[] {
  return children
    .filter((entry) => (isHighLevel(entry.name) ? mainNames(entry).length === 0 : !entry.comment))
    .map(({ name }) => `${name} needs a head comment with @module; a high-level entry links to its main names there`);
}

/**
 * Returns a message for each field of an `…Options` type that the reference would show without a description. Only
 * high-level entries are checked.
 */
export function undescribedOptions({ children = [] }: ProjectReflection): readonly string[] {
  const hasComment = (option: DeclarationReflection): boolean =>
    option.hasComment() || (borrowedSummary(option) ?? optionSummary(option)) !== undefined;
  return children
    .filter(({ name }) => isHighLevel(name))
    .flatMap(({ name: entry, children: exported = [] }) =>
      exported
        .filter((type) => type.name.endsWith('Options'))
        .flatMap(({ name: type, children: options = [] }) =>
          options.filter((one) => !hasComment(one)).map(({ name }) => `${entry}: ${type}.${name} has no docstring`),
        ),
    );
}

/**
 * Modifies the project for rendering: groups the entries, puts their main names first, fills in missing descriptions,
 * and shows each function's options on that function's page.
 */
export function guideReaders(project: ProjectReflection): void {
  const entries = (project.children ?? []).toSorted((one, other) => compareEntries(one.name, other.name));
  const entryGroup = (title: string, isIn: (entry: string) => boolean): ReflectionGroup =>
    Object.assign(new ReflectionGroup(title, project), { children: entries.filter(({ name }) => isIn(name)) });
  project.groups = [
    ...tiers.map(({ title, folders }) =>
      entryGroup(title, (name) => isHighLevel(name) && folders.includes(folderOf(name))),
    ),
    entryGroup('Low-level entries', (name) => lowLevel.test(name)),
  ];
  project.comment = new Comment(
    text(
      'Each entry begins with the names that most programs need. The parts get installed with the packages above them.',
    ),
  );
  for (const entry of entries) {
    putMainNamesFirst(entry);
    describeEntry(entry, entries);
    for (const child of entry.children ?? []) fillComment(child, borrowedSummary(child));
  }
  for (const parameter of project.getReflectionsByKind(ReflectionKind.Parameter)) {
    expandOptions(parameter as ParameterReflection);
  }
  for (const option of project.getReflectionsByKind(ReflectionKind.Property)) {
    if (option.parent?.name.endsWith('Options') === true) {
      fillComment(option, optionSummary(option as DeclarationReflection));
    }
  }
}

function putMainNamesFirst(entry: DeclarationReflection): void {
  const main = mainNames(entry);
  if (main.length === 0) return;
  const others = entry.groups ?? [];
  for (const group of others) group.children = group.children.filter((child) => !main.some((one) => one === child));
  const first = Object.assign(new ReflectionGroup('Start here', entry), { children: [...main] });
  entry.groups = [first, ...others.filter(({ children }) => children.length > 0)];
}

/**
 * Turns mentions of other entries in the head comment into links, and adds a note to low-level entries.
 */
function describeEntry(entry: DeclarationReflection, entries: readonly DeclarationReflection[]): void {
  entry.comment ??= new Comment();
  const { comment } = entry;
  comment.summary = comment.summary.map((part) => {
    const target = entries.find(({ name }) => part.text === `\`${name}\``);
    return target === undefined ? part : { kind: 'inline-tag', tag: '@linkcode', text: target.name, target };
  });
  if (lowLevel.test(entry.name)) {
    comment.summary.push(...text('\n\nThis entry is low-level: most programs do not need it.'));
  }
}

function fillComment(one: Reflection, summary: readonly CommentDisplayPart[] | undefined): void {
  if (summary !== undefined) one.comment ??= new Comment([...summary]);
}

/**
 * Finds a summary for an export that typedoc would list without one. That happens if the name is documented under a
 * different entry, or if its comment is attached to its function type.
 */
function borrowedSummary(one: DeclarationReflection): readonly CommentDisplayPart[] | undefined {
  if (!one.isReference() && !(one.type instanceof ReflectionType)) return undefined;
  const target = (one.isReference() ? one.getTargetReflectionDeep() : one) as DeclarationReflection;
  const inner = target.type instanceof ReflectionType ? target.type.declaration : undefined;
  const described = [target, ...(target.signatures ?? []), inner, ...(inner?.signatures ?? [])].find(
    (place) => place?.comment,
  );
  return described?.comment?.getShortSummary(true);
}

/** If a parameter has an `…Options` type, makes typedoc list the options in place instead of linking to the type. */
function expandOptions(parameter: ParameterReflection): void {
  const { type } = parameter;
  const target = type instanceof ReferenceType && type.name.endsWith('Options') ? type.reflection : undefined;
  // This is typedoc's name for a destructured parameter.
  if (parameter.name === '__namedParameters') parameter.name = 'options';
  if (target === undefined) return;
  target.comment ??= new Comment();
  target.comment.modifierTags.add('@expand');
  // Give the parameter a blank comment. Otherwise it would inherit the summary of its type, which would appear twice.
  parameter.comment ??= new Comment(text(' '));
}

/** Returns the fallback description of an option: its text in `commonOptions`, or else the summary of its type. */
function optionSummary({ name, type }: DeclarationReflection): readonly CommentDisplayPart[] | undefined {
  const common = commonOptions.get(name);
  const ofType = type instanceof ReferenceType ? type.reflection?.comment?.getShortSummary(true) : undefined;
  return common === undefined ? ofType : text(common);
}
