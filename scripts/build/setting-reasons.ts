// In the sources, a comment explains each setting, so that editors show it. Programs read the same text as its `reason`.
import { readFileSync } from 'node:fs';
import type { Plugin } from 'esbuild';

const commented = /(\/\*\*((?:(?!\*\/)[\s\S])*)\*\/\s+\w+: )(setting|fractional|flag)\(/g;

/** Gives each setting its comment as `reason`. Every line stays where it is. */
export function withReasons(source: string): string {
  return source.replaceAll(commented, (_, before: string, comment: string, make: string) => {
    const reason = JSON.stringify(comment.replaceAll(/\s+(?:\* )?/g, ' ').trim());
    return `${before}((...row) => ({ ...${make}(...row), reason: ${reason} }))(`;
  });
}

/** For the build of a package. */
export const settingReasons: Plugin = {
  name: 'setting-reasons',
  setup(build) {
    build.onLoad({ filter: /\.ts$/ }, ({ path }) => {
      const source = readFileSync(path, 'utf8');
      return source.includes('defineConfig(') ? { contents: withReasons(source), loader: 'ts' } : undefined;
    });
  },
};
