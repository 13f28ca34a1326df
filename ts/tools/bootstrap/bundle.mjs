import { copyFileSync, existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { filesUnder, fingerprint, readStamp, writeStamp } from './fingerprint.mjs';
import { dist, nodeModules, packageLock, root } from './paths.mjs';

const output = join(dist, 'sdk', 'browser');
const bundle = join(output, 'sdk.js');
const stampFile = join(dist, '.bundle-stamp');

function inputs() {
  const folders = ['model', 'wire', 'sdk'].map((name) => join(root, 'ts', name));
  const sources = folders.flatMap((folder) =>
    filesUnder(folder, (path) => /\.(ts|js)$/.test(path) && !path.endsWith('.test.ts')),
  );
  return fingerprint(root, [...sources, packageLock]);
}

export function isBundleFresh() {
  return readStamp(stampFile) === inputs() && existsSync(bundle);
}

const codecs = ['gzip', 'snappy', 'lz4', 'zstd'];

/**
 * Keeps each codec in a separate file with a fixed name, which the main bundle loads on demand.
 * @type {import('esbuild').Plugin}
 */
const externalCodecs = {
  name: 'codecs-apart',
  setup(build) {
    build.onResolve({ filter: /^\.\/(gzip|snappy|lz4|zstd)\.js$/ }, ({ kind, path }) =>
      kind === 'dynamic-import' ? { path: path.replace('./', './sdk-'), external: true } : undefined,
    );
  },
};

/**
 * Drops unused parts of protobufjs: its RPC support, and its 64-bit integer class, since integer fields are plain numbers
 * or are rejected.
 * @type {import('esbuild').Plugin}
 */
const withoutUnused = {
  name: 'without-unused',
  setup(build) {
    build.onResolve({ filter: /^(long|\.\/rpc)$/ }, ({ path }) => ({ path, namespace: 'without-unused' }));
    build.onLoad({ filter: /.*/, namespace: 'without-unused' }, () => ({ contents: 'module.exports = null;' }));
  },
};

/** Matches the code in each generated decoder that keeps unknown fields, and the code in each encoder that writes them back. */
const unknownFields =
  /^ +if \(!reader\.discardUnknown\) \{[^}]*\}$|^ +if \(message\.\$unknowns != null.*\n.*\n.*\$unknowns\[i\]\);$/gm;

/**
 * Drops the generated protocol functions that only a server calls. A client encodes `ClientMessage`, decodes `ServerMessage`
 * and needs whatever those two call. esbuild cannot drop the others, because they are assigned as properties. A client never
 * encodes a message that it has decoded, so it does not need to keep unknown fields either.
 * @type {import('esbuild').Plugin}
 */
const clientSideOnly = {
  name: 'client-side-only',
  setup(build) {
    build.onLoad({ filter: /proto\/generated\/messages\.js$/ }, ({ path }) => {
      const source = readFileSync(path, 'utf8');
      const definition = /^( +)(\w+\.(?:en|de)code) = function[\s\S]*?^\1\};$/gm;
      const bodies = new Map([...source.matchAll(definition)].map(([body, , name]) => [name, body]));
      const used = new Set(['ClientMessage.encode', 'ServerMessage.decode']);
      // Iterating over a Set also visits the entries added meanwhile.
      for (const name of used) for (const callee of bodies.get(name)?.match(/\w+\.(?:en|de)code(?=\()/g) ?? []) used.add(callee);
      const needed = source.replace(definition, (body, _, name) => (used.has(name) ? body : ''));
      return { contents: needed.replace(unknownFields, '') };
    });
  },
};

/** Builds the browser SDK: `sdk.js`, one file per codec, and the WebAssembly module that the zstd codec fetches. */
export async function buildBundle() {
  const stamp = inputs();
  const esbuild = await import('esbuild');
  const compression = join(root, 'ts', 'sdk', 'core', 'compression');
  /** @type {import('esbuild').BuildOptions} */
  const options = {
    outdir: output,
    bundle: true,
    format: 'esm',
    platform: 'browser',
    target: 'es2022',
    minify: true,
    sourcemap: true,
  };
  await esbuild.build({
    ...options,
    entryPoints: { sdk: join(root, 'ts', 'sdk', 'browser', 'index.ts') },
    plugins: [externalCodecs, withoutUnused, clientSideOnly],
  });
  await esbuild.build({
    ...options,
    entryPoints: Object.fromEntries(codecs.map((name) => [`sdk-${name}`, join(compression, `${name}.ts`)])),
  });
  // The codec fetches this from its own directory.
  copyFileSync(join(nodeModules, '@bokuweb', 'zstd-wasm', 'dist', 'web', 'zstd.wasm'), join(output, 'zstd.wasm'));
  writeStamp(stampFile, stamp);
}
