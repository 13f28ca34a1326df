// `npm run api-reference [-- FOLDER]`: writes the API reference of the published npm packages as static HTML.

import { existsSync, readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Application } from 'typedoc';
import ts from 'typescript';
import { packages, root } from '#paths';
import { version } from '#ts/broker/version';
import { compilerOptions, entryPoints, publishedPackages } from './release/library-package.ts';

const target = resolve(process.argv[2] ?? join(root, 'dist/api-reference'));

// TypeDoc empties its output folder.
if (existsSync(target) && readdirSync(target).length > 0 && !existsSync(join(target, 'assets/navigation.js'))) {
  console.error(`${target} is not empty and would be replaced; name a new folder`);
  process.exit(2);
}

// A declaration is described in the first module that exports it, so the modules for browsers come last.
const entries = publishedPackages
  .flatMap((name) => entryPoints(join(packages, name)))
  .sort((a, b) => Number(a.isForBrowsers) - Number(b.isForBrowsers));
const program = ts.createProgram(
  entries.map(({ source }) => source),
  compilerOptions(),
);

const typedoc = await Application.bootstrapWithPlugins(
  {
    name: `Millrace ${version}`,
    readme: 'none',
    disableSources: true,
    excludeInternal: true,
    excludeExternals: true,
    logLevel: 'Warn',
    // This plugin adds the types that a signature names, but that its package does not export.
    plugin: [fileURLToPath(import.meta.resolve('typedoc-plugin-missing-exports'))],
  },
  [],
);
const project = typedoc.converter.convert(
  entries.map(({ specifier, source, isForBrowsers }) => ({
    displayName: isForBrowsers ? `${specifier} in browsers` : specifier,
    sourceFile: program.getSourceFile(source) as ts.SourceFile,
    program,
  })),
);
await typedoc.generateDocs(project, target);
if (typedoc.logger.hasErrors()) process.exit(1);
console.log(join(target, 'index.html'));
