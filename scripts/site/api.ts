// The API reference: one module for each entry point of each published package.
// What is exported without a docstring, and what a docstring gets wrong, is an error.
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import {
  Application,
  Converter,
  JSX,
  Renderer,
  ReflectionType,
  TSConfigReader,
  TypeScript as ts,
  type DeclarationReflection,
  type ProjectReflection,
  OptionDefaults,
} from 'typedoc';
import { entryFiles, publicPackages } from '../workspace/packages.ts';
import { compareEntries, guideReaders, undescribedOptions, unexplainedEntries } from './api-guide.ts';
import type { ApiName } from './browser/searched.ts';

/** Source file → what users import. */
function entryPoints(): ReadonlyMap<string, string> {
  const entries = publicPackages('.').flatMap(({ folder, manifest }) =>
    Array.from(
      entryFiles(manifest),
      ([path, files]) => [join(folder, files['@grp/source']), manifest.name + path.slice(1)] as const,
    ),
  );
  return new Map(entries.toSorted(([, one], [, other]) => compareEntries(one, other)));
}

async function open(): Promise<Application> {
  return Application.bootstrap(
    {
      name: 'grp API',
      favicon: 'packages/console/page/icon.svg',
      hideGenerator: true,
      includeHierarchySummary: false,
      blockTags: [...OptionDefaults.blockTags, '@generated'], // what protoc-gen-es writes
      entryPoints: [...entryPoints().keys()],
      tsconfig: 'scripts/site/tsconfig.api.json',
      readme: 'none',
      useFirstParagraphOfCommentAsSummary: true,
      navigation: { includeGroups: true, includeFolders: false },
      disableSources: true, // an archive without its history has no places to link to
      skipErrorChecking: true, // `tsc` has looked
      excludePrivate: true,
      excludeInternal: true,
      excludeExternals: true,
      validation: {
        notExported: false, // a type that only its owner makes need not be imported by anybody
        invalidLink: true,
        invalidPath: true,
        rewrittenLink: true,
        notDocumented: false, // it asks for every member; `undocumented` asks for what is exported
        unusedMergeModuleWith: true,
      },
    },
    [new TSConfigReader()],
  );
}

/** Modules are called as they are imported, not as their directories are. */
function rename(project: ProjectReflection, points: ReadonlyMap<string, string>): void {
  const byFile = new Map([...points].map(([file, name]) => [file.replace(/^packages.|(?:.index)?\.ts$/g, ''), name]));
  for (const module of project.children ?? []) module.name = byFile.get(module.name) ?? module.name;
}

/** What an entry point exports without a word about it. */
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
  rename(project, entryPoints());
  return project;
}

/** @throws Error if a docstring is missing or wrong; the log says where */
export async function checkApi(): Promise<void> {
  const app = await open();
  const project = await convert(app);
  app.validate(project);
  for (const problem of [
    ...undocumented(project),
    ...unexplainedEntries(project),
    ...undescribedOptions(project, isDeprecatedIn),
  ]) {
    app.logger.error(problem);
  }
  if (app.logger.hasErrors() || app.logger.hasWarnings()) throw new Error('The docstrings have the problems above.');
}

/** A name in a list of exports, or a whole list, with a comment that deprecates it. */
const deprecatedExport =
  /\/\*\*(?:(?!\*\/)[^])*@deprecated(?:(?!\*\/)[^])*\*\/\s*(?:(?:type )?\w+(?: as \w+)?,|export (?:type )?\{[^}]*\}(?: from '[^']+')?;)/g;

function isDeprecatedIn(entry: string, name: string): boolean {
  const [source = ''] = [...entryPoints()].find(([, one]) => one === entry) ?? [];
  const file = source.replace(join('nodejs', 'main.ts'), 'index.ts'); // the first passes on all of the second
  const text = readFileSync(file, 'utf8');
  const apart = text.includes("from './deprecated.ts'")
    ? readFileSync(join(dirname(file), 'deprecated.ts'), 'utf8')
    : '';
  const lists = `${text}${apart}`.match(deprecatedExport) ?? [];
  return lists.some((list) => list.slice(list.indexOf('*/')).split(/\W+/).includes(name));
}

/**
 * typedoc describes a name in the first entry that exports it, and the other entries refer to that one. So it must not
 * see an export that is deprecated in favour of another entry.
 */
async function convertCurrent(app: Application): Promise<ProjectReflection> {
  app.converter.on(Converter.EVENT_RESOLVE_BEGIN, ({ project }) => {
    for (const one of Object.values(project.reflections).filter((each) => each.isDeprecated())) {
      project.removeReflection(one);
    }
  });
  const read = ts.sys.readFile.bind(ts.sys);
  ts.sys.readFile = (path) =>
    /\/src\/(?:.*\/)?(?:index|protocol|deprecated)\.ts$/.test(path)
      ? read(path)?.replaceAll(deprecatedExport, '')
      : read(path);
  try {
    return await convert(app);
  } finally {
    ts.sys.readFile = read;
  }
}

/** Writes the reference without what is deprecated, and gives the names in it. */
export async function writeApi(folder: string): Promise<readonly ApiName[]> {
  const app = await open();
  const project = await convertCurrent(app);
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
