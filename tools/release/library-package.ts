import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import ts from 'typescript';
import { packages, root, sourceCondition } from '#paths';
import { copyDocuments } from './documents.ts';
import { PackagingError } from './run.ts';

/** The workspaces that are published. */
export const publishedPackages = ['client', 'streams', 'connect'] as const;

interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly description: string;
  readonly engines: object;
  readonly exports: object;
  readonly dependencies?: object;
}

export function readManifest(folder: string): Manifest {
  return JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
}

/** The `repository` of a published manifest. npm refuses provenance unless it names the repository whose workflow publishes. */
export function repositoryField(): { readonly type: 'git'; readonly url: string } | undefined {
  const name = process.env['GITHUB_REPOSITORY'];
  return name ? { type: 'git', url: `git+https://github.com/${name}.git` } : undefined;
}

/**
 * Lays out a workspace in a new folder, ready for `npm pack`. The package gets the JavaScript and the declarations of the
 * modules that its entry points import, both its own and those of the private workspaces, which it bundles.
 */
export async function writeLibrary(name: (typeof publishedPackages)[number], target: string): Promise<void> {
  const folder = join(packages, name);
  const manifest = readManifest(folder);
  const bundleDependencies = Object.keys(manifest.dependencies ?? {}).filter((dependency) => dependency.startsWith('@millrace/'));
  const outputOf = (source: string) => {
    const [workspace = '', , ...path] = relative(packages, source).split('/');
    return join(target, workspace === name ? '' : `node_modules/@millrace/${workspace}`, 'lib', ...path);
  };
  const sources = entryPoints(folder).map(({ source }) => source);
  const program = ts.createProgram(sources, compilerOptions());
  const { diagnostics } = program.emit(undefined, (path, text) => write(outputOf(path), text));
  const [problem] = diagnostics;
  if (problem)
    throw new PackagingError(`${problem.file?.fileName}: ${ts.flattenDiagnosticMessageText(problem.messageText, '\n')}`);
  // The compiler reads the declarations of generated JavaScript, and emits nothing for it.
  for (const { fileName } of program.getSourceFiles()) {
    if (!fileName.startsWith(packages) || !/\/generated\/[^/]+\.d\.ts$/.test(fileName)) continue;
    for (const file of [fileName, fileName.replace(/\.d\.ts$/, '.js')]) cpSync(file, outputOf(file));
  }
  for (const bundled of bundleDependencies) {
    // npm does not install the dependencies of a bundled package, so the library lists those that it needs as its own.
    const { dependencies: _, ...own } = readManifest(join(packages, basename(bundled)));
    write(join(target, 'node_modules', bundled, 'package.json'), JSON.stringify(own, undefined, 2));
  }
  // npm cannot install a workspace that has `bundleDependencies`, so only the published manifest has them.
  write(
    join(target, 'package.json'),
    JSON.stringify({ ...manifest, repository: repositoryField(), bundleDependencies }, undefined, 2),
  );
  cpSync(join(root, 'LICENSE'), join(target, 'LICENSE'));
  if (existsSync(join(folder, 'README.md'))) copyDocuments(folder, ['README.md'], target);
  if (name === 'client') embedZstdWasm(target);
}

/** A module that users of a package can import. */
export interface EntryPoint {
  /** The name in an `import`, such as `@millrace/client/react`. */
  readonly specifier: string;
  readonly source: string;
  /** Whether only browsers get this module, while Node gets another one by the same name. */
  readonly isForBrowsers: boolean;
}

/** Returns the modules that a manifest's `exports` name. A pattern such as `./internal/*` is not an entry point. */
export function entryPoints(folder: string): readonly EntryPoint[] {
  const { name, exports } = readManifest(folder);
  const walk = (conditions: object, specifier: string, isForBrowsers: boolean): readonly EntryPoint[] =>
    Object.entries(conditions).flatMap(([key, value]) => {
      if (key === sourceCondition) return [{ specifier, source: join(folder, value), isForBrowsers }];
      if (typeof value !== 'object' || key.includes('*')) return [];
      return walk(value, key.startsWith('.') ? join(name, key) : specifier, key === 'browser');
    });
  return walk(exports, name, false);
}

export function compilerOptions(): ts.CompilerOptions {
  const path = join(root, 'config/tsconfig.package.json');
  return ts.parseJsonConfigFileContent(ts.readConfigFile(path, ts.sys.readFile).config, ts.sys, dirname(path), {}, path).options;
}

/** Replaces packages/client/src/core/compression/zstd-wasm.ts, which says why. */
function embedZstdWasm(target: string): void {
  const base64 = readFileSync(join(root, 'node_modules/@bokuweb/zstd-wasm/dist/web/zstd.wasm'), 'base64');
  const code = `export const zstdWasm = async () => Uint8Array.from(atob('${base64}'), (char) => char.charCodeAt(0));\n`;
  write(join(target, 'lib/core/compression/zstd-wasm.js'), code);
}

function write(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}
