import { matchingLines, type Rule, testFile } from './tree.js';

// TypeScript rules that an import linter cannot check.

const typescript = /^ts\/.*\.ts$/;
const ownPatterns = /^ts\/tools\/tidy\//;

export const workers: Rule = (tree) =>
  matchingLines(tree, {
    in: typescript,
    notIn: new RegExp(`^ts/broker/threads/threads\\.ts$|${testFile.source}|${ownPatterns.source}`),
    pattern: /\bnew Worker\(/,
    text: 'only ts/broker/threads/threads.ts may start threads, so that all of them are in one place',
  });

export const sharedMemory: Rule = (tree) =>
  matchingLines(tree, {
    in: typescript,
    notIn: new RegExp(
      `^ts/(ring/|metrics/|security/failure-limiter\\.ts$|broker/clock\\.ts$)|${testFile.source}|${ownPatterns.source}`,
    ),
    pattern: /\b(SharedArrayBuffer|Atomics)\b/,
    text: "only ts/ring, ts/metrics, the node's clock and the limiter of failed logins may use shared memory",
  });

export const clockAndRandom: Rule = (tree) =>
  matchingLines(tree, {
    in: /^ts\/(gateway|shard|coordinator|cluster)\//,
    notIn: testFile,
    // `socket.setTimeout` configures a real socket, which simulations do not have.
    pattern:
      /\b(?<!socket\.)(Date\.now|new Date\(\)|Math\.random|setTimeout|setInterval|setImmediate|performance\.now|process\.hrtime)\b/,
    text: 'subsystems must use the injected Clock and Random, so that a seed can replay a run',
  });

/**
 * Three other files are exempt: the sanitizer tool, which replaces the addon, the release tool, which copies it, and the
 * server library check, which names that library's binaries.
 */
export const addonImporter: Rule = (tree) =>
  matchingLines(tree, {
    in: typescript,
    notIn: new RegExp(
      `^ts/(native/(load|server-library)|tools/(sanitize|release/program-tree))\\.ts$|${testFile.source}|${ownPatterns.source}`,
    ),
    pattern: /\bcreateRequire\b|process\.dlopen|\.node['"`]/,
    text: 'only ts/native/load.ts may load the addon',
  });
