import { execFile } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { type Plugin, Plugins } from '../config/plugins.js';
import { builtInConnectors } from '../connectors/built-in.js';
import { plainConverters } from '../converters/plain.js';
import { registryConverters } from '../converters/registry.js';
import { messageOf } from '../errors.js';
import { conversionTransforms } from '../transforms/conversions.js';
import { fieldTransforms } from '../transforms/fields.js';
import { extractNewRecordState } from '../transforms/new-record-state.js';
import { outboxEventRouter } from '../transforms/outbox.js';
import { builtInPredicates, routingTransforms } from '../transforms/routing.js';

const builtIn: readonly Plugin[] = [
  ...builtInConnectors,
  ...plainConverters,
  ...registryConverters,
  ...fieldTransforms,
  ...conversionTransforms,
  ...routingTransforms,
  extractNewRecordState,
  outboxEventRouter,
  ...builtInPredicates,
];

/** Returns the built-in plugins and those of the given modules: files, package folders, or packages installed in `directory`. */
export async function loadPlugins(specifiers: readonly string[], directory = process.cwd()): Promise<Plugins> {
  const plugins = [...builtIn];
  for (const specifier of specifiers) {
    try {
      plugins.push(...pluginsIn(await import(await locate(specifier, directory))));
    } catch (error) {
      throw new Error(`cannot load the plugin ${specifier}: ${messageOf(error)}`);
    }
  }
  return new Plugins([...new Set(plugins)]);
}

function pluginsIn(module: Readonly<Record<string, unknown>>): readonly Plugin[] {
  // The exports of a CommonJS module are the properties of its default export.
  const exported = [...Object.values(module), ...Object.values(Object(module['default']))];
  const plugins = exported.filter((value): value is Plugin => ['source', 'sink', 'transformation'].includes(Object(value).kind));
  if (plugins.length === 0) throw new Error('it exports no result of defineSource, defineSink or defineTransform');
  if (plugins.some(({ name, config }) => typeof name !== 'string' || typeof config !== 'object'))
    throw new Error('each of its connectors and transforms needs a name and a config');
  return plugins;
}

async function locate(specifier: string, directory: string): Promise<string> {
  const path = resolve(directory, specifier);
  if (!existsSync(path)) return resolvePackage(specifier, directory);
  const manifestPath = join(path, 'package.json');
  if (!existsSync(manifestPath)) return pathToFileURL(path).href;
  const manifest = JSON.parse(readFileSync(manifestPath, 'utf8'));
  if (manifest.exports !== undefined) return resolvePackage(manifest.name, path);
  return pathToFileURL(join(path, manifest.main ?? 'index.js')).href;
}

/**
 * Resolves a package as `import` would in `directory`. Node resolves only relative to the importing module, so this starts a
 * process in that directory.
 */
async function resolvePackage(name: string, directory: string): Promise<string> {
  const script = `process.stdout.write(import.meta.resolve(${JSON.stringify(name)}))`;
  try {
    return (await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', script], { cwd: directory })).stdout;
  } catch {
    throw new Error(`there is no such file or package in ${directory}; install it there with npm install`);
  }
}
