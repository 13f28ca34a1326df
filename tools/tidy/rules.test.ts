import { expect, test } from 'vitest';
import { generatedIsFresh } from './generated-rule.ts';
import * as repositoryRules from './repository-rules.ts';
import * as rustRules from './rust-rules.ts';
import { baselinePath, surfaceIsKept, surfacePath, updatedList } from './surface-rule.ts';
import type { Rule, Tree } from './tree.ts';
import * as typescriptRules from './typescript-rules.ts';

interface Case {
  readonly rule: Rule;
  /** Each of these files violates the rule on its own. */
  readonly violations: Readonly<Record<string, string>>;
  /** These files together do not violate the rule. */
  readonly allowed: Readonly<Record<string, string>>;
}

const lines = (count: number) => '\n'.repeat(count);
const later = ['TO', 'DO'].join('');
const off = ['sk', 'ip'].join('');
const gone = ['GONE', 'md'].join('.');

const cases: Readonly<Record<string, Case>> = {
  noInstallByName: {
    rule: repositoryRules.noInstallByName,
    violations: {
      'README.md': 'Run `npx millrace start`.',
      'docs/a.md': 'npm install --save-dev vitest @millrace/client',
      'docs/b.md': 'pnpm add millrace@next',
      'ts/cli/x.ts': "throw new Error('run npm i @millrace/streams');",
      'examples/x.html': "import 'https://esm.sh/@millrace/client';",
    },
    allowed: {
      'README.md': 'npm install ./millrace-1.0.0.tgz ../millrace-sdk /path/to/millrace/dist/client',
      'docs/a.md': 'Run `npm install`, and then `millrace start`.',
    },
  },
  workers: {
    rule: typescriptRules.workers,
    violations: { 'ts/shard/x.ts': 'const w = new Worker(url);' },
    allowed: {
      'ts/broker/threads/threads.ts': 'new Worker(url)',
      'ts/rpc/ring/x.test.ts': 'new Worker(url)',
      'ts/shard/y.ts': '// never call new Worker(url) here',
    },
  },
  linearRegexes: {
    rule: typescriptRules.linearRegexes,
    violations: {
      'ts/gateway/x.ts': 'text.replace(/ +$/, "");',
      'packages/console/src/x.tsx': 'const x = <p>{/a*b/.test(text)}</p>;',
      'packages/client/src/x.ts': 'const x = new RegExp(text);',
      'packages/client/src/y.ts': 'const x = RegExp(text);',
      'ts/cli/x.ts': 'text.match("a*b");',
      'ts/cli/help.ts': 'new RegExp(a); new RegExp(b);',
    },
    allowed: {
      'ts/gateway/x.ts': 'const x = /^a*b/, y = a * b / c * d / e;',
      'ts/gateway/x.test.ts': '/a*b/',
      'ts/cli/help.ts': 'new RegExp(a)',
    },
  },
  sharedMemory: {
    rule: typescriptRules.sharedMemory,
    violations: { 'ts/shard/x.ts': 'Atomics.load(a, 0);', 'ts/cli/x.ts': 'new SharedArrayBuffer(8);' },
    allowed: {
      'ts/rpc/ring/x.ts': 'Atomics.load(a, 0)',
      'packages/common/src/metrics/x.ts': 'new SharedArrayBuffer(8)',
      'test/x.ts': 'Atomics.load(a, 0)',
    },
  },
  clockAndRandom: {
    rule: typescriptRules.clockAndRandom,
    violations: {
      'ts/gateway/x.ts': 'const t = Date.now();',
      'ts/shard/x.ts': 'setTimeout(f, 1);',
      'ts/coordinator/groups/x.ts': 'Math.random();',
      'ts/cluster/x.ts': 'performance.now();',
    },
    allowed: { 'ts/cli/x.ts': 'Date.now()', 'ts/shard/x.test.ts': 'setTimeout(f, 1)', 'ts/broker/x.ts': 'Math.random()' },
  },
  addonImporter: {
    rule: typescriptRules.addonImporter,
    violations: { 'ts/shard/x.ts': "const addon = require('../millrace.node');" },
    allowed: { 'ts/native/load.ts': 'createRequire(import.meta.url)' },
  },
  unsafeCode: {
    rule: rustRules.unsafeCode,
    violations: { 'native/src/storage/log/mod.rs': '#![allow(unsafe_code)]', 'native/src/iota/mod.rs': '#[expect(unsafe_code)]' },
    allowed: { 'native/src/io/mod.rs': '#![allow(unsafe_code)]', 'native/src/ring/x.rs': '#![allow(unsafe_code)]' },
  },
  systemCalls: {
    rule: rustRules.systemCalls,
    violations: { 'native/src/log/x.rs': 'let x = libc::EIO;', 'native/src/ring/x.rs': 'use io_uring::IoUring;' },
    allowed: {
      'native/src/io/x.rs': 'use libc::EIO;',
      'native/src/log/y.rs': '// what libc::EIO means',
      'native/src/ring/tests/x.rs': 'libc::poll',
    },
  },
  moduleDependencies: {
    rule: rustRules.moduleDependencies,
    violations: {
      'native/src/storage/log/x.rs': 'use crate::storage::journal::entry::Entry;',
      'native/src/storage/journal/mod.rs': 'use super::log::segment::Segment;',
      'native/src/storage/journal/x.rs': 'use crate::{\n    io::Io,\n    storage::{types::Durability, log as l},\n};',
      'native/src/storage/x.rs': 'let harness = crate::testing::sim::harness::small_config();',
      'native/src/ring/x.rs': 'use crate::iota::X;',
      'native/src/unlisted/mod.rs': '',
    },
    allowed: {
      'native/src/lib.rs': 'pub mod storage;',
      'native/src/storage/mod.rs': 'use crate::storage::{journal::writer::Journal, log::segment::Segment};',
      'native/src/storage/log/x.rs': 'use super::segment::Segment;\n// unlike crate::storage::journal::entry',
      'native/src/storage/log/y.rs': '#[cfg(test)]\nmod tests {\n    use crate::testing::sim;\n}',
      'native/src/storage/inspect/tests.rs': 'use crate::testing::sim;',
      'native/src/testing/sim/x.rs': 'use crate::storage::Store;\nuse super::harness::Harness;',
    },
  },
  napi: {
    rule: rustRules.napi,
    violations: { 'native/src/log/x.rs': 'use napi_derive::napi;', 'native/src/io/x.rs': '#[napi]' },
    allowed: { 'native/src/binding/x.rs': 'use napi_derive::napi;', 'native/build.rs': 'napi_build::setup();' },
  },
  folderMap: {
    rule: (tree) =>
      repositoryRules.folderMap(
        new Map([
          ['docs/internals/source-map.md', '`ts/rpc/` `ts/rpc/ring/` `native/src/io/`'],
          ['ts/rpc/ring/a.ts', ''],
          ['native/src/io/mod.rs', ''],
          ...tree,
        ]),
      ),
    violations: { 'ts/new/a.ts': '', 'ts/rpc/ring/deep/a.ts': '', 'native/src/new/a.rs': '' },
    allowed: { 'ts/rpc/ring/b.ts': '', 'native/src/lib.rs': '', 'native/src/io/deep/a.rs': '' },
  },
  documentedPathsExist: {
    rule: repositoryRules.documentedPathsExist,
    violations: { 'docs/a.md': '`ts/gone/`', 'docs/b.md': '`native/src/gone.rs`', 'docs/c.md': '[a](../gone.md#top)' },
    allowed: {
      'ts/a/b.ts': '',
      'docs/d.md': '`ts/a/` [b](../ts/a/b.ts) [c](https://example.com)',
    },
  },
  nothingLeftForLater: {
    rule: repositoryRules.nothingLeftForLater,
    violations: { 'ts/x.ts': `// ${later}: more`, 'native/src/x.rs': `let x = 1; // ${later}` },
    allowed: { 'docs/x.md': later, 'ts/y.ts': 'const todo = 1;' },
  },
  noTestSwitchedOff: {
    rule: repositoryRules.noTestSwitchedOff,
    violations: { 'ts/x.test.ts': `test.${off}('x')`, 'native/src/x.rs': `#[${'ignore'}]` },
    allowed: { 'ts/y.test.ts': "test('x')" },
  },
  noMachinePaths: {
    rule: repositoryRules.noMachinePaths,
    violations: { 'ts/x.ts': `open('/${'home'}/me/x')` },
    allowed: { 'ts/y.ts': "open('./home/x')" },
  },
  documentsExist: {
    rule: repositoryRules.documentsExist,
    violations: { 'ts/x.ts': `// see ${gone}`, 'docs/x.md': `see [it](${gone})`, 'native/src/x.rs': `//! ${gone} rule 4` },
    allowed: { 'docs/STYLE.md': '', 'README.md': '', 'ts/y.ts': '// STYLE.md, README.md and notes.md' },
  },
  citedTestsExist: {
    rule: repositoryRules.citedTestsExist,
    violations: {},
    allowed: {
      'docs/a.md': '`test/a.test.ts` "a client is", "with %s"; `native/src/a.rs` "a_frame"',
      'test/a.test.ts': "test('a client is denied', f);\ntest.each([1])(\n  'with %s it fails', f);",
      'native/src/a.rs': '#[test]\nfn a_frame_is_bounded() {}',
    },
  },
  lockNamesNoRegistry: {
    rule: repositoryRules.lockNamesNoRegistry,
    violations: { 'package-lock.json': '      "resolved": "https://registry.example/a.tgz",' },
    allowed: { 'ts/x.json': '"resolved": 1' },
  },
  fileSizeRatchet: {
    rule: repositoryRules.fileSizeRatchet,
    violations: { 'ts/x.ts': lines(701), 'native/src/x.rs': lines(800) },
    allowed: { 'ts/y.ts': lines(600), 'native/src/y.rs': `${lines(600)}#[cfg(test)]${lines(600)}`, 'ts/z.test.ts': lines(2000) },
  },
};

const tree = (files: Readonly<Record<string, string>>): Tree => new Map(Object.entries(files));

for (const [name, { rule, violations, allowed }] of Object.entries(cases)) {
  for (const [path, content] of Object.entries(violations)) {
    test(`${name} reports the violation in ${path}`, () => {
      expect([...rule(tree({ [path]: content }))].map((finding) => finding.path)).toHaveLength(1);
    });
  }
  test(`${name} accepts the allowed files`, () => {
    expect([...rule(tree(allowed))]).toEqual([]);
  });
}

test('citedTestsExist reports each name that no test has, even if a comment or a helper has it', () => {
  const files = {
    'docs/a.md': '`test/a.test.ts` "kept", "removed"; `native/src/a.rs` "helper"',
    'test/a.test.ts': "test('kept', f);\n// 'removed'",
    'native/src/a.rs': 'fn helper() {}',
  };
  expect([...repositoryRules.citedTestsExist(tree(files))].map(({ text }) => text)).toEqual([
    'test/a.test.ts has no test named "removed…"',
    'native/src/a.rs has no test named "helper…"',
  ]);
});

test('every tidy rule has a test case', () => {
  const rules = [typescriptRules, rustRules, repositoryRules].flatMap((module) => Object.keys(module));
  expect(Object.keys(cases).sort()).toEqual(rules.sort());
});

test('reports changed, missing and orphaned generated files', () => {
  const fresh = new Map([['docs/generated/a.md', 'a']]);
  const findings = (files: Readonly<Record<string, string>>) => [...generatedIsFresh(tree(files), fresh)].map(({ path }) => path);
  expect(findings({ 'docs/generated/a.md': 'a' })).toEqual([]);
  expect(findings({ 'docs/generated/a.md': 'b' })).toEqual(['docs/generated/a.md']);
  expect(findings({})).toEqual(['docs/generated/a.md']);
  expect(findings({ 'docs/generated/a.md': 'a', 'docs/generated/b.md': '' })).toEqual(['docs/generated/b.md']);
});

function surfaceRules(baseline: string) {
  const surface = (items: readonly string[]) => new Map([['kafka Fetch', new Set(items)]]);
  const treeOf = (list: string) => tree({ [surfacePath]: list, [baselinePath]: baseline });
  return {
    findings: (list: string, ...items: readonly string[]) =>
      [...surfaceIsKept(treeOf(list), surface(items))].map(({ text }) => text),
    updated: (list: string, ...items: readonly string[]) => updatedList(treeOf(list), surface(items)),
  };
}

test('before the first release, regenerating the list of stable items is enough to remove one', () => {
  const { findings, updated } = surfaceRules('none\n');
  const list = updated('', '4', '5');
  expect(findings(list, '4')).toEqual(['"kafka Fetch" has lost 5: run npm run generate']);
  expect(findings(updated(list, '4'), '4')).toEqual([]);
});

test('after a release, a new stable item must be listed, and regenerating the list does not hide a lost one', () => {
  const { findings, updated } = surfaceRules('v1.0.0\n');
  const list = updated('', '4', '5');
  expect(findings(list, '5', '4')).toEqual([]);
  expect(findings(list, '4', '5', '6')).toEqual([expect.stringContaining('has gained 6: run npm run generate')]);
  const renamed = updated(list, '4', '6');
  expect(findings(renamed, '4', '6')).toEqual([expect.stringContaining('"kafka Fetch" is stable, but 5 was removed')]);
  const conflict = '<<<<<<< HEAD\nkafka Fetch: 4\n=======\nkafka Fetch: 5\n>>>>>>> 1234567 (kafka: serve version 5)\n';
  expect(updated(conflict, '4', '5')).toBe(list);
});
