// Builds what bundlers take from the SDK's package for a page in production (docs/decisions/0186). It does what an application's
// own minifier cannot know to be safe: it sets `isCompact`, and shortens internal property names.

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { transformSync } from 'esbuild';
import { build, type Plugin } from 'rolldown';
import { minify } from 'terser';
import ts from 'typescript';
import { PackagingError } from './run.js';

/** What nearly every page imports. */
const firstExports = ['connect', 'json', 'text'];
/** Calls that are removed if their result is unused. A browser has no observer. */
const pureCalls = ['describe', 'observe', 'this.#context.observe', 'this.#runtime.observe'];

/**
 * Bundles the workspace's compiled modules into `folder`. `input` has the path of each entry point by its new name. The entry
 * points share their code, so that they agree about classes and the shortened names.
 */
export async function writeCompactBuild(
  input: Record<string, string>,
  internalNames: readonly string[],
  folder: string,
): Promise<void> {
  const { output } = await build({
    input,
    write: false,
    checks: { moduleLevelDirective: false, pluginTimings: false },
    external: /^(?![./]|@millrace\/)/,
    plugins: [compactSources],
    treeshake: { moduleSideEffects: false },
    optimization: { inlineConst: { mode: 'all', pass: 2 } },
    output: { chunkFileNames: '[name].js', codeSplitting: { groups: [{ name: 'core', test: /browser\/index\.js$/ }] } },
  });
  const files = output.filter((file) => file.type === 'chunk');
  // The first chunk gets the shortest names.
  const chunks = [
    ...files.filter(({ name }) => name === 'core').flatMap(({ code }) => splitCore(code)),
    ...files.filter(({ name }) => name !== 'core'),
  ];
  const compress = {
    passes: 2,
    // React's entry point needs its 'use client'.
    directives: false,
    keep_fargs: false,
    lhs_constants: false,
    unsafe_arrows: true,
    pure_getters: true,
    pure_funcs: pureCalls,
  };
  const minified = await Promise.all(
    chunks.map(async ({ code }) => (await minify(code, { module: true, ecma: 2020, compress })).code ?? ''),
  );
  const exported = new Set(files.flatMap(({ exports }) => exports));
  const inFirstChunk = new Set(minified[0]?.match(/\w+/g));
  const shortened = shortenNames(
    minified,
    internalNames.filter((name) => inFirstChunk.has(name) && !exported.has(name)),
  );
  mkdirSync(folder, { recursive: true });
  for (const [index, { fileName }] of chunks.entries()) writeFileSync(join(folder, fileName), shortened[index] ?? '');
}

const compactSources: Plugin = {
  name: 'compact-sources',
  transform(code) {
    if (!code.includes('isCompact')) return;
    const options = { loader: 'ts', define: { isCompact: 'true' }, minifySyntax: true } as const;
    // An import that is no longer used would still pull its module into the first chunk.
    return transformSync(code.replace(/^import \{ isCompact \}.*/m, ''), options).code.replaceAll(/^import ".*/gm, '');
  },
};

/**
 * Bundlers assign whole modules to chunks, so the core contains functions that only the extras use. This moves what a page needs
 * at once to `first.js`. The rest stays in `core.js`, which keeps all its exports.
 */
function splitCore(code: string) {
  // A public field without a value needs no declaration.
  const file = ts.createSourceFile('core.js', code.replaceAll(/^\t(?!return;)\w+;\n/gm, ''), ts.ScriptTarget.Latest, true);
  const effect = file.statements.find((each) => !ts.isExportDeclaration(each) && declaredNames(each).length === 0);
  if (effect) throw new PackagingError(`the SDK's modules may only declare things, but one runs: ${effect.getText()}`);
  const declarations = new Map(file.statements.flatMap((statement) => declaredNames(statement).map((name) => [name, statement])));
  const needed = new Set(firstExports.map((name) => declarations.get(name) as ts.Statement));
  const visit = (node: ts.Node) => {
    const isReference =
      ts.isIdentifier(node) && (ts.isShorthandPropertyAssignment(node.parent) || Reflect.get(node.parent, 'name') !== node);
    const declaration = isReference && declarations.get(node.text);
    if (declaration) needed.add(declaration);
    ts.forEachChild(node, visit);
  };
  // The loop also visits the statements that it adds.
  for (const statement of needed) visit(statement);
  // Classes compress better together. None of those without a base class is used while the module loads.
  const rank = (statement: ts.Statement) => Number(/^var \w+ = class (\w+ )?\{/.test(statement.getText()));
  const statements = file.statements.toSorted((a, b) => rank(a) - rank(b));
  const textOf = (isNeeded: boolean) =>
    statements.flatMap((each) => (needed.has(each) === isNeeded ? each.getText() : [])).join('\n');
  const [first, rest] = [textOf(true), textOf(false)];
  const words = new Set(rest.match(/[\w$]+/g));
  const shared = [...needed].flatMap(declaredNames).filter((name) => words.has(name));
  return [
    { fileName: 'first.js', code: `${first.replaceAll(/^var /gm, 'const ')}\nexport { ${shared} };` },
    { fileName: 'core.js', code: `import { ${shared} } from './first.js';\n${rest}` },
  ];
}

function declaredNames(node: ts.Node): string[] {
  if (ts.isIdentifier(node)) return [node.text];
  if (ts.isVariableStatement(node)) return node.declarationList.declarations.flatMap(declaredNames);
  if (ts.isObjectBindingPattern(node) || ts.isArrayBindingPattern(node)) return node.elements.flatMap(declaredNames);
  return 'name' in node ? declaredNames(node.name as ts.Node) : [];
}

/** Renames the given properties in all chunks, and in the tables of messages (packages/client/src/browser/schema-codec.ts). */
function shortenNames(chunks: readonly string[], names: readonly string[]): string[] {
  const mangleProps = new RegExp(`^(${names.join('|')})$`);
  // A new name must not be one that another chunk keeps.
  const used = chunks.flatMap((code) => Object.keys(transformSync(code, { mangleProps: /./, mangleCache: {} }).mangleCache));
  let mangleCache: Record<string, string | false> = Object.fromEntries(
    used.filter((name) => !mangleProps.test(name)).map((name) => [name, false]),
  );
  const renamed = chunks.map((code) => {
    const result = transformSync(code, { mangleProps, mangleCache, minify: true });
    mangleCache = result.mangleCache;
    return result.code;
  });
  const newNames = new Map(Object.entries(mangleCache));
  const renameFields = (table: string) => table.replaceAll(/\w+/g, (name) => newNames.get(name) || name);
  return renamed.map((code) => code.replace(/"requestId,hello:.*?"/, renameFields));
}
