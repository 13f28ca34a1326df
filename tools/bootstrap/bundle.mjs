import { copyFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { filesUnder, fingerprint, readStamp, writeStamp } from './fingerprint.mjs';
import { dist, nodeModules, packageLock, packages, root, sdkInputs, sourceCondition } from './paths.mjs';
import { precompress } from './precompress.mjs';

const output = join(dist, 'sdk', 'browser');
const bundle = join(output, 'sdk.js');
const client = join(packages, 'client', 'src');
const stampFile = join(dist, '.bundle-stamp');

function inputs() {
  const folders = ['common', 'protocol', 'client'].map((name) => join(packages, name, 'src'));
  const sources = folders.flatMap((folder) =>
    filesUnder(folder, (path) => /\.(ts|js)$/.test(path) && !path.endsWith('.test.ts')),
  );
  return fingerprint(root, [...sources, packageLock]);
}

export function isBundleFresh() {
  return readStamp(stampFile) === inputs() && existsSync(bundle) && existsSync(sdkInputs);
}

const codecs = ['gzip', 'gunzip', 'snappy', 'lz4', 'zstd'];

/**
 * Keeps each codec, and the code for tracing, in a separate file with a fixed name, which the main bundle loads on demand.
 * @type {import('esbuild').Plugin}
 */
const loadedOnDemand = {
  name: 'loaded-on-demand',
  setup(build) {
    build.onResolve({ filter: /^\.\/(gzip|gunzip|snappy|lz4|zstd|tracing)\.js$/ }, ({ kind, path }) =>
      kind === 'dynamic-import' ? { path: path.replace('./', './sdk-'), external: true } : undefined,
    );
  },
};

/** The schema formats, by the name of their bundle. Each is a path in packages/client/src/registry, as that folder imports it. */
const formats = {
  'sdk-avro': './formats/avro/avro.js',
  'sdk-protobuf': './formats/protobuf/protobuf.js',
  'sdk-jsonschema': './formats/json-schema.js',
};

/** @type {import('esbuild').Plugin} */
const externalFormats = {
  name: 'formats-apart',
  setup(build) {
    build.onResolve({ filter: /^\.\/formats\// }, ({ path }) => {
      const [name] = Object.entries(formats).find(([, source]) => source === path) ?? [];
      return name === undefined ? undefined : { path: `./${name}.js`, external: true };
    });
  },
};

/**
 * Takes the error classes from sdk.js, so that `instanceof` also works for the errors of the other entry points.
 * @type {import('esbuild').Plugin}
 */
const sharedErrors = {
  name: 'shared-errors',
  setup(build) {
    build.onResolve({ filter: /^\.\/sdk\.js$/ }, ({ path }) => ({ path, external: true }));
    build.onResolve({ filter: /^\.\.\/browser\/index\.js$/ }, () => ({ path: './sdk.js', external: true }));
    build.onLoad({ filter: /client\/src\/core\/errors\.ts$/ }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replaceAll(
        /^export class (\w+).*?^}/gms,
        "import { $1 } from './sdk.js'; export { $1 };",
      ),
      loader: 'ts',
    }));
  },
};

/**
 * Builds the browser SDK: `sdk.js`, `sdk-admin.js`, `sdk-low-level.js`, `sdk-registry.js`, `sdk-tracing.js`, a file per codec and
 * schema format, and `zstd.wasm`.
 */
export async function buildBundle() {
  const stamp = inputs();
  const esbuild = await import('esbuild');
  const compression = join(client, 'core', 'compression');
  /** @type {import('esbuild').BuildOptions} */
  const options = {
    outdir: output,
    bundle: true,
    conditions: [sourceCondition, 'module'],
    format: 'esm',
    platform: 'browser',
    target: 'es2024',
    minify: true,
    metafile: true,
  };
  const main = await esbuild.build({
    ...options,
    entryPoints: { sdk: join(client, 'browser', 'index.ts') },
    plugins: [loadedOnDemand],
  });
  const onDemand = await esbuild.build({
    ...options,
    entryPoints: {
      ...Object.fromEntries(codecs.map((name) => [`sdk-${name}`, join(compression, `${name}.ts`)])),
      'sdk-tracing': join(client, 'core', 'tracing.ts'),
    },
    plugins: [loadedOnDemand],
  });
  const registry = join(client, 'registry');
  const extensions = await esbuild.build({
    ...options,
    entryPoints: {
      'sdk-admin': join(client, 'admin', 'browser.ts'),
      'sdk-low-level': join(client, 'low-level', 'index.ts'),
      'sdk-registry': join(registry, 'browser.ts'),
      ...Object.fromEntries(Object.entries(formats).map(([name, path]) => [name, join(registry, path.replace(/js$/, 'ts'))])),
    },
    plugins: [externalFormats, sharedErrors],
  });
  const sources = [main, onDemand, extensions].flatMap(({ metafile }) => Object.keys(metafile?.inputs ?? {}));
  writeFileSync(sdkInputs, JSON.stringify(sources));
  // The codec fetches this from its own directory.
  copyFileSync(join(nodeModules, '@bokuweb', 'zstd-wasm', 'dist', 'web', 'zstd.wasm'), join(output, 'zstd.wasm'));
  await precompress(filesUnder(output, (path) => /\/(sdk(-\w+)*\.js|zstd\.wasm)$/.test(path)));
  writeStamp(stampFile, stamp);
}
