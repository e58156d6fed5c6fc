// Writes an API report for each public entry to `reports`, with API Extractor, from the built declarations. A report has
// the signatures of all names of its entry, so a change of the public interface shows in the diff of a commit.
//
//   npm run surface [-- --check]
//
// With --check, it changes nothing, and fails if a report is out of date. `npm run verify` runs it in this way.
import { globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { CompilerState, Extractor, ExtractorConfig, ExtractorLogLevel } from '@microsoft/api-extractor';
import { publicEntries, type PublicEntry } from '../workspace/entries.ts';

const root = resolve(import.meta.dirname, '../..');
const reports = join(import.meta.dirname, 'reports');
const { values } = parseArgs({ options: { check: { type: 'boolean' } } });

/** Returns the file name of an entry's report, such as `raft.protocol.api.md`. */
function reportName({ name }: PublicEntry): string {
  return `${name.replace('@grp/', '').replaceAll('/', '.')}.api.md`;
}

function configFor(entry: PublicEntry, folder: string): ExtractorConfig {
  const silent = { default: { logLevel: ExtractorLogLevel.None, addToApiReportFile: false } };
  const compilerOptions = { module: 'nodenext', target: 'esnext', strict: true, skipLibCheck: true, types: ['node'] };
  return ExtractorConfig.prepare({
    packageJsonFullPath: join(entry.folder, 'package.json'),
    configObjectFullPath: undefined,
    configObject: {
      projectFolder: root,
      mainEntryPointFilePath: entry.types,
      newlineKind: 'lf',
      compiler: { overrideTsconfig: { compilerOptions, files: [entry.types] } },
      // A signature can use a type that no entry exports. A change of that type still concerns users.
      apiReport: {
        enabled: true,
        includeForgottenExports: true,
        reportFileName: reportName(entry),
        reportFolder: folder,
        reportTempFolder: folder,
      },
      // tsc and `lint:docstrings` already report mistakes in the declarations and their comments.
      messages: { compilerMessageReporting: silent, extractorMessageReporting: silent, tsdocMessageReporting: silent },
    },
  });
}

/** Returns today's reports by their file names. */
function extractReports(): ReadonlyMap<string, string> {
  const folder = mkdtempSync(join(tmpdir(), 'grp-api-'));
  try {
    const entries = publicEntries(root);
    const configs = entries.map((entry) => configFor(entry, folder));
    // All entries share one compiler, because starting it takes longer than writing a report.
    const compilerState = CompilerState.create(configs[0] as ExtractorConfig, {
      additionalEntryPoints: entries.map(({ types }) => types),
    });
    for (const config of configs) {
      Extractor.invoke(config, {
        compilerState,
        localBuild: true,
        messageCallback: (one) => void (one.handled = true),
      });
    }
    return readReports(folder);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Reads the reports in a directory, without the comment lines that say whether a name is documented or exported. */
function readReports(folder: string): ReadonlyMap<string, string> {
  const read = (name: string): string => readFileSync(join(folder, name), 'utf8').replaceAll(/^ *\/\/.*\n/gm, '');
  return new Map(globSync('*.api.md', { cwd: folder }).map((name) => [name, read(name)]));
}

const committed = readReports(reports);
const current = extractReports();
const stale = [...new Set([...committed.keys(), ...current.keys()])].filter(
  (name) => committed.get(name) !== current.get(name),
);
if (values.check !== true) {
  for (const name of stale) {
    const report = current.get(name);
    if (report === undefined) rmSync(join(reports, name));
    else writeFileSync(join(reports, name), report);
  }
} else if (stale.length > 0) {
  process.stderr.write(
    `These API reports are out of date: ${stale.join(', ')}\nRun \`npm run surface\`, and read the diff.\n`,
  );
  process.exitCode = 1;
}
