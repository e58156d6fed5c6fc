// Puts first in the API reference what most people need. The comment at the head of an entry says what that is.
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
import { isCovered } from '../surface/surface.ts';
import { tiers } from './tiers.ts';

/** As `docs/compatibility.md` has them. */
const lowLevel = /\/(?:protocol|wire|edge|compat|checkers|conformance|levels|runs|trace)$/;

/** Options that mean the same in every package, so that their sources need no comment. */
const commonOptions: ReadonlyMap<string, string> = new Map([
  ['clock', 'The source of time and timers.'],
  ['config', 'Settings that replace the defaults.'],
  ['logger', 'Gets the log events.'],
  ['preset', 'A named set of timings.'],
  ['random', 'The source of random numbers.'],
  ['signal', 'Cancels the call when it is aborted.'],
  ['timeoutMs', 'How long the call may wait, in milliseconds.'],
]);

const isHighLevel = (entry: string): boolean => !lowLevel.test(entry) && isCovered(entry);
const folderOf = (entry: string): string => entry.split('/')[1] ?? '';
const text = (words: string): CommentDisplayPart[] => [{ kind: 'text', text: words }];

/** Stable entries come first, because typedoc describes a name in the first entry that exports it. */
export function compareEntries(one: string, other: string): number {
  const folders = tiers.flatMap((tier) => tier.folders);
  const rank = (entry: string): number =>
    (isHighLevel(entry) ? 0 : lowLevel.test(entry) ? 1 : 2) * folders.length + folders.indexOf(folderOf(entry));
  return rank(one) - rank(other) || one.localeCompare(other);
}

/** The names that the head comment of an entry links to. */
function mainNames({ comment, children = [] }: DeclarationReflection): readonly DeclarationReflection[] {
  const linked = (comment?.summary ?? []).filter(({ kind }) => kind === 'inline-tag').map((part) => part.text);
  return [...new Set(linked)].flatMap((name) => children.filter((child) => child.name === name));
}

/** The entries that do not say what they are for, and the stable ones that do not name their main exports. */
export function unexplainedEntries({ children = [] }: ProjectReflection): readonly string[] {
  return children
    .filter((entry) =>
      isHighLevel(entry.name) ? mainNames(entry).length === 0 : !entry.comment && isCovered(entry.name),
    )
    .map(({ name }) => `${name} needs a head comment with @module; a stable entry links to its main names there`);
}

/**
 * The options of stable entries for which the reference would have no description.
 * @param isLeftOut whether the entry exports this name only as deprecated
 */
export function undescribedOptions(
  { children = [] }: ProjectReflection,
  isLeftOut: (entry: string, name: string) => boolean,
): readonly string[] {
  const hasComment = (option: DeclarationReflection): boolean =>
    option.hasComment() || (borrowedSummary(option) ?? optionSummary(option)) !== undefined;
  return children
    .filter(({ name }) => isHighLevel(name))
    .flatMap(({ name: entry, children: exported = [] }) =>
      exported
        .filter((type) => type.name.endsWith('Options') && !type.isDeprecated() && !isLeftOut(entry, type.name))
        .flatMap(({ name: type, children: options = [] }) =>
          options.filter((one) => !hasComment(one)).map(({ name }) => `${entry}: ${type}.${name} has no docstring`),
        ),
    );
}

/** Groups the entries and their names, and shows the options of a function on the page of the function. */
export function guideReaders(project: ProjectReflection): void {
  const entries = (project.children ?? []).toSorted((one, other) => compareEntries(one.name, other.name));
  const entryGroup = (title: string, isIn: (entry: string) => boolean): ReflectionGroup =>
    Object.assign(new ReflectionGroup(title, project), { children: entries.filter(({ name }) => isIn(name)) });
  project.groups = [
    ...tiers.map(({ title, folders }) =>
      entryGroup(title, (name) => isHighLevel(name) && folders.includes(folderOf(name))),
    ),
    entryGroup('Low-level entries', (name) => lowLevel.test(name)),
    entryGroup('Internal entries', (name) => !isCovered(name)),
  ];
  project.comment = new Comment(
    text(
      'Each entry begins with the names that most programs need. The parts get installed with the packages above them. ' +
        'A release can change internal entries. Deprecated names are left out: your editor names their successors.',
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

/** Links the other entries that the comment names, and warns of an entry that is not stable. */
function describeEntry(entry: DeclarationReflection, entries: readonly DeclarationReflection[]): void {
  const comment = (entry.comment ??= new Comment());
  comment.summary = comment.summary.map((part) => {
    const target = entries.find(({ name }) => part.text === `\`${name}\``);
    return target === undefined ? part : { kind: 'inline-tag', tag: '@linkcode', text: target.name, target };
  });
  if (!isCovered(entry.name)) comment.summary.push(...text("Only grp's own packages may use this entry."));
  if (lowLevel.test(entry.name)) {
    comment.summary.push(...text('\n\nThis entry is low-level: most programs do not need it.'));
  }
}

function fillComment(one: Reflection, summary: readonly CommentDisplayPart[] | undefined): void {
  if (summary !== undefined) one.comment ??= new Comment([...summary]);
}

/** Lists show no summary for a name that another entry describes, or whose comment is on its function type. */
function borrowedSummary(one: DeclarationReflection): readonly CommentDisplayPart[] | undefined {
  if (!one.isReference() && !(one.type instanceof ReflectionType)) return undefined;
  const target = (one.isReference() ? one.getTargetReflectionDeep() : one) as DeclarationReflection;
  const inner = target.type instanceof ReflectionType ? target.type.declaration : undefined;
  const described = [target, ...(target.signatures ?? []), inner, ...(inner?.signatures ?? [])].find(
    (place) => place?.comment,
  );
  return described?.comment?.getShortSummary(true);
}

function expandOptions(parameter: ParameterReflection): void {
  const { type } = parameter;
  const target = type instanceof ReferenceType && type.name.endsWith('Options') ? type.reflection : undefined;
  if (parameter.name === '__namedParameters') parameter.name = 'options';
  if (target === undefined) return;
  (target.comment ??= new Comment()).modifierTags.add('@expand');
  // Without a comment, the parameter would show the summary of its type, which the expanded type shows again.
  parameter.comment ??= new Comment(text(' '));
}

/** An option without a comment has its common meaning, or that of its type. */
function optionSummary({ name, type }: DeclarationReflection): readonly CommentDisplayPart[] | undefined {
  const common = commonOptions.get(name);
  const ofType = type instanceof ReferenceType ? type.reflection?.comment?.getShortSummary(true) : undefined;
  return common === undefined ? ofType : text(common);
}
