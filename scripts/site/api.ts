// Runs typedoc over the published packages. The API reference has one module for each entry point that users can
// import, such as `@grp/raft/protocol`.
//
// main.ts calls one of two functions. `checkApi` fails if an export has no doc comment, or if a doc comment has a
// defect such as a broken link. `writeApi` renders the reference as HTML, in the
// arrangement that api-guide.ts gives it.
import {
  Application,
  JSX,
  Renderer,
  ReflectionType,
  TSConfigReader,
  type DeclarationReflection,
  type ProjectReflection,
  OptionDefaults,
} from 'typedoc';
import { publicEntries } from '../workspace/entries.ts';
import { compareEntries, guideReaders, undescribedOptions, unexplainedEntries } from './api-guide.ts';
import type { ApiName } from './browser/searched.ts';

/** Maps the source file of each entry point to the name that users import, in the order of the reference. */
function entryPoints(): ReadonlyMap<string, string> {
  const entries = publicEntries('.').map(({ source, name }) => [source, name] as const);
  return new Map(entries.toSorted(([, one], [, other]) => compareEntries(one, other)));
}

async function createTypedoc(): Promise<Application> {
  return Application.bootstrap(
    {
      name: 'grp API',
      favicon: 'packages/console/page/icon.svg',
      hideGenerator: true,
      includeHierarchySummary: false,
      blockTags: [...OptionDefaults.blockTags, '@generated'], // protoc-gen-es writes this tag
      entryPoints: [...entryPoints().keys()],
      tsconfig: 'scripts/site/tsconfig.api.json',
      readme: 'none',
      useFirstParagraphOfCommentAsSummary: true,
      navigation: { includeGroups: true, includeFolders: false },
      disableSources: true, // source links need git, and the site may be built from an archive
      skipErrorChecking: true, // `tsc` checks the types separately
      excludePrivate: true,
      excludeInternal: true,
      excludeExternals: true,
      validation: {
        notExported: false, // a public signature may mention a type that users never need to import
        invalidLink: true,
        invalidPath: true,
        rewrittenLink: true,
        notDocumented: false, // this would cover every member, whereas `undocumented` checks only exported names
        unusedMergeModuleWith: true,
      },
    },
    [new TSConfigReader()],
  );
}

/** Names each module as users import it (`@grp/raft/protocol`). typedoc names it by its path (`raft/src/protocol`). */
function renameModules(project: ProjectReflection, points: ReadonlyMap<string, string>): void {
  const byFile = new Map([...points].map(([file, name]) => [file.replace(/^packages.|(?:.index)?\.ts$/g, ''), name]));
  for (const module of project.children ?? []) module.name = byFile.get(module.name) ?? module.name;
}

/** Returns a message for each export that has no doc comment. */
function undocumented(project: ProjectReflection): readonly string[] {
  return (project.children ?? []).flatMap(({ name: module, children = [] }) =>
    children.filter((one) => !isDocumented(one)).map(({ name }) => `${module}: ${name} has no docstring`),
  );
}

function isDocumented(one: DeclarationReflection): boolean {
  const inner = one.type instanceof ReflectionType ? one.type.declaration : undefined;
  const places = [one, inner, ...(one.signatures ?? []), ...(inner?.signatures ?? [])];
  return one.isReference() || places.some((place) => place?.hasComment() === true);
}

async function convert(app: Application): Promise<ProjectReflection> {
  const project = await app.convert();
  if (project === undefined) throw new Error('The sources cannot be read.');
  renameModules(project, entryPoints());
  return project;
}

/**
 * Checks the doc comments of all public names, and logs each problem.
 * @throws Error if a doc comment is missing or invalid
 */
export async function checkApi(): Promise<void> {
  const app = await createTypedoc();
  const project = await convert(app);
  app.validate(project);
  for (const problem of [...undocumented(project), ...unexplainedEntries(project), ...undescribedOptions(project)]) {
    app.logger.error(problem);
  }
  if (app.logger.hasErrors() || app.logger.hasWarnings()) throw new Error('The docstrings have the problems above.');
}

/** Writes the API reference to `folder`. Returns the documented names with their URLs, for the site's search. */
export async function writeApi(folder: string): Promise<readonly ApiName[]> {
  const app = await createTypedoc();
  const project = await convert(app);
  guideReaders(project);
  app.renderer.hooks.on('sidebar.begin', (context) =>
    JSX.createElement(
      'nav',
      { class: 'tsd-navigation' },
      JSX.createElement('a', { href: context.relativeURL('../index.html') }, '← Manual'),
    ),
  );
  let names: readonly ApiName[] = [];
  app.renderer.on(Renderer.EVENT_END, () => {
    names = (project.children ?? []).flatMap(({ name: entry, children = [] }) =>
      children
        .filter((one) => !one.isReference())
        .map((one): ApiName => [one.name, entry, `api/${app.renderer.router?.getFullUrl(one)}`]),
    );
  });
  await app.generateDocs(project, folder);
  if (app.logger.hasErrors()) throw new Error('The API reference cannot be written.');
  return names;
}
