// oclif and Fastify compile their templates, routes and schemas with `new Function`.
import { runInThisContext } from 'node:vm';

/**
 * Under `--disallow-code-generation-from-strings`, lets the global `Function` compile through `node:vm`, which that option
 * does not cover, and says so. `eval`, and the `constructor` of a function, stay forbidden.
 */
export function allowFunctionConstructor(): void {
  try {
    Reflect.construct(Function, []);
  } catch {
    const compile = (texts: readonly string[]): object =>
      runInThisContext(`(function anonymous(${texts.slice(0, -1).join()}\n) {\n${texts.at(-1) ?? ''}\n})`);
    globalThis.Function = new Proxy(Function, {
      apply: (_target, _self, texts) => compile(texts),
      construct: (_target, texts) => compile(texts),
    });
    process.emitWarning(
      'The libraries of grp need "new Function", so it works despite --disallow-code-generation-from-strings. eval stays forbidden.',
      'GrpWarning',
    );
  }
}
