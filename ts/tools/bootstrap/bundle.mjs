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

/** Matches the definition of a protobufjs reader or writer method for a field type that the protocol does not use. */
const unusedFieldType =
  /^(?:Reader|Writer)\.prototype\.(?:(?:s?fixed|sint)\d+s?|floats?|doubles?|bools|int32s|u?int64s) = (?:Writer.*;|function[\s\S]*?^\};)$/gm;

/**
 * Drops unused parts of protobufjs: its RPC support with its helpers, its classes for Node's Buffer, bytes given as base64,
 * unused field types, and its 64-bit integer class, since integer fields are plain numbers or are rejected.
 * @type {import('esbuild').Plugin}
 */
const withoutUnused = {
  name: 'without-unused',
  setup(build) {
    const filter = /^(long|\.\/(rpc|aspromise|eventemitter|float|base64|reader_buffer|writer_buffer))$/;
    build.onResolve({ filter }, ({ path, importer }) =>
      importer.includes('/protobufjs/') ? { path, namespace: 'without-unused' } : undefined,
    );
    build.onLoad({ filter: /.*/, namespace: 'without-unused' }, ({ path }) => ({
      contents: `module.exports = ${path.endsWith('_buffer') ? '{ _configure() {} }' : 'null'};`,
    }));
    build.onLoad({ filter: /protobufjs\/src\/(reader|writer)\.js$/ }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replace(unusedFieldType, ''),
    }));
  },
};

/** Code that pbjs repeats for every message, and that a client does not need. */
const unusedPerMessage = [
  // Keeping unknown fields and writing them back. A client never encodes a message that it has decoded.
  /^ +if \(!reader\.discardUnknown\) \{[^}]*\}$/gm,
  /^ +if \(message\.\$unknowns != null.*\n.*\n.*\$unknowns\[i\]\);$/gm,
  // Constructing a message from properties. Messages to encode are plain objects.
  /^ +if \(properties\)\n.*\n.*\n.*= properties\[keys\[i\]\];$/gm,
  // Creating a missing reader or writer, which ts/wire/proto/messages.ts always passes, and limiting the depth of messages, none
  // of which contains itself.
  /^ +if \(!(writer|\(reader instanceof \$Reader\))\)\n.*;$/gm,
  /^ +if \(_depth > .*\n.*"max depth exceeded"\);$/gm,
  // The oneof that stands for an optional field. An absent field is null.
  /^ +\/\/ Virtual OneOf[\s\S]*?\}\);$/gm,
  /^ +message\._\w+ = "\w+";$/gm,
];

/** Matches the decoding of a scalar field, which deletes the field instead of assigning a default value that was sent. */
const scalarField = /if \(.*value = (reader\.\w+\(\)).*\n +(message\.\w+) = value;\n +else\n +delete \2;/g;

/**
 * Drops the generated protocol functions that only a server calls. A client encodes `ClientMessage`, decodes `ServerMessage`
 * and needs whatever those two call. esbuild cannot drop the others, because they are assigned as properties.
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
      const lean = unusedPerMessage.reduce((text, unused) => text.replace(unused, ''), needed);
      return { contents: lean.replace(scalarField, '$2 = $1;').replaceAll('$root.millrace.v1.', 'v1.') };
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
