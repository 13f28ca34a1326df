import { importsOf, moduleOf } from './rust-imports.ts';
import { matchingLines, type Rule } from './tree.ts';

const rust = /^native\/(src|build\.rs)/;

/** These files change batches or frames in place, through `SharedSlice::write` or `modify`. */
const inPlaceWriters = 'net/(input|mod)|replication/inbox|storage/(append|inspect/overlay|journal/windows|read/follower)';

export const unsafeCode: Rule = (tree) =>
  matchingLines(tree, {
    in: rust,
    notIn: new RegExp(`^native/src/((io|ring|binding)/|(${inPlaceWriters})\\.rs$)`),
    pattern: /(allow|expect)\(.*\bunsafe_code\b/,
    text: 'unsafe code is allowed only in io, ring and binding, and in the files that tools/tidy/rust-rules.ts lists',
  });

export const systemCalls: Rule = (tree) =>
  matchingLines(tree, {
    in: rust,
    notIn: /^native\/src\/io\/|\/tests(\/|\.rs$)/,
    pattern: /\b(libc|io_uring)::|\buse (libc|io_uring)\b|\bextern crate (libc|io_uring)\b/,
    text: 'only native/src/io may use libc and io_uring; other code must use the Io trait so that the simulator can replace it',
  });

export const napi: Rule = (tree) =>
  matchingLines(tree, {
    in: rust,
    notIn: /^native\/src\/binding\//,
    pattern: /\b(napi|napi_derive|napi_sys)::|\buse napi(_derive|_sys)?\b|#\[napi\b/,
    text: 'only native/src/binding may use napi, so that the core builds and tests without Node',
  });

/**
 * The modules that each Rust module may use, besides itself. The most specific row applies to a file, and a listed module
 * includes its submodules. The journal and the log share only `storage::types` and the reserve file.
 * No row lists `testing`, so only tests use it.
 */
const mayUse: Readonly<Record<string, readonly string[]>> = {
  latency_histogram: [],
  'protocol::records': [],
  io: ['protocol::records'],
  ring: ['io'],
  net: ['io', 'protocol'],
  protocol: ['net::frame', 'storage::types'],
  'storage::types': ['protocol::records'],
  'storage::journal': ['io', 'latency_histogram', 'protocol::records', 'storage::reserve', 'storage::types'],
  'storage::reserve': ['io'],
  'storage::replica': ['storage::types'],
  'storage::log': ['io', 'protocol::records', 'storage::replica', 'storage::reserve', 'storage::types'],
  storage: ['io', 'latency_histogram', 'protocol::records', 'ring'],
  consensus: ['io', 'storage::journal', 'storage::types'],
  'storage::topics': ['consensus', 'io', 'storage'],
  push: ['io', 'net', 'protocol', 'storage'],
  fast_path: ['io', 'latency_histogram', 'net', 'protocol', 'push', 'replication', 'ring', 'storage'],
  replication: ['io', 'protocol::records', 'storage'],
  compaction: ['io', 'protocol::records', 'storage'],
  key_index: ['compaction', 'io', 'protocol::records', 'push', 'storage'],
  binding: [
    'compaction',
    'consensus',
    'fast_path',
    'io',
    'key_index',
    'latency_histogram',
    'net',
    'protocol',
    'push',
    'replication',
    'ring',
    'storage',
  ],
  testing: [
    'compaction',
    'consensus',
    'fast_path',
    'io',
    'key_index',
    'net',
    'protocol',
    'push',
    'replication',
    'ring',
    'storage',
  ],
};

const isWithin = (path: string, module: string) => path === module || path.startsWith(`${module}::`);

export const moduleDependencies: Rule = function* (tree) {
  const mostSpecificFirst = Object.entries(mayUse).sort(([a], [b]) => b.length - a.length);
  for (const [path, content] of tree) {
    if (!/^native\/src\/(?!lib\.rs).*\.rs$/.test(path) || /\/tests(\/|\.rs$)/.test(path)) continue;
    const row = mostSpecificFirst.find(([module]) => isWithin(moduleOf(path), module));
    if (row === undefined) {
      yield { path, text: 'this module has no row in the table of allowed dependencies in tools/tidy/rust-rules.ts' };
      continue;
    }
    const [module, allowed] = row;
    for (const used of importsOf(path, content)) {
      if ([module, ...allowed].some((other) => isWithin(used.path, other))) continue;
      yield { path, line: used.line, text: `${module} may not use ${used.path}; see the table in tools/tidy/rust-rules.ts` };
    }
  }
};
