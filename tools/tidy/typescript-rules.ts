import ts from 'typescript';
import { superLinearReason } from './backtracking.ts';
import { matchingLines, type Rule, testFile } from './tree.ts';

// TypeScript rules that an import linter cannot check.

const typescript = /^(ts|packages|tools)\/.*\.ts$/;
const ownPatterns = /^tools\/tidy\//;

export const workers: Rule = (tree) =>
  matchingLines(tree, {
    in: typescript,
    notIn: new RegExp(`^ts/(broker/threads/threads|load/(run|pacing))\\.ts$|${testFile.source}|${ownPatterns.source}`),
    pattern: /\bnew Worker\(/,
    text: 'only ts/broker/threads/threads.ts and the load generator may start threads, so that all of them are in one place',
  });

export const sharedMemory: Rule = (tree) =>
  matchingLines(tree, {
    in: typescript,
    notIn: new RegExp(
      `^packages/common/src/metrics/|^ts/(rpc/ring/|security/failure-limiter\\.ts$|broker/clock\\.ts$|load/pacing\\.ts$)|${testFile.source}|${ownPatterns.source}`,
    ),
    pattern: /\b(SharedArrayBuffer|Atomics)\b/,
    text: "only ts/rpc/ring, packages/common/src/metrics, the node's clock, the limiter of failed logins and the load generator's pacer may use shared memory",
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
 * loader of uWebSockets.js.
 */
export const addonImporter: Rule = (tree) =>
  matchingLines(tree, {
    in: typescript,
    notIn: new RegExp(
      `^(ts/native/(load|server-library)|tools/(sanitize|release/architectures))\\.ts$|${testFile.source}|${ownPatterns.source}`,
    ),
    pattern: /\bcreateRequire\b|process\.dlopen|\.node['"`]/,
    text: 'only ts/native/load.ts may load the addon',
  });

/** The files that may build one regular expression at run time, and why that is safe. The rest use `compileRegex`. */
const builtRegexes: Readonly<Record<string, string>> = {
  'ts/cli/help.ts': "it wraps the program's own help texts",
  'packages/connect/src/config/patterns.ts': 'the SDK sends its source to the cluster, and never runs it',
  'packages/connect/src/rest/router.ts': "it is an anchored route of the program's own, whose parameters end at a slash",
};

/** One request must not freeze a thread. The rule covers all code that ships, so it need not know where client input goes. */
export const linearRegexes: Rule = function* (tree) {
  for (const [path, content] of tree) {
    if (!/^(ts|packages)\/.*(?<!\.d|\.fixture)\.tsx?$/.test(path) || testFile.test(path)) continue;
    // Parsing takes the time, and most files have slashes only in imports and comments.
    const code = content.replace(/^ *(\/\/.*|\/\*\*[^/\n]*\/?$|\*[^/\n]*\/?$|(import .*|\}) from '.*';$)/gm, '');
    if (!/\/|RegExp|\.(match|matchAll|search)\(/.test(code)) continue;
    const file = ts.createSourceFile(path, content, ts.ScriptTarget.Latest);
    let builtCountMax = path in builtRegexes ? 1 : 0;
    const nodes: ts.Node[] = [file];
    for (const node of nodes) {
      node.forEachChild((child) => void nodes.push(child));
      const reason = ts.isRegularExpressionLiteral(node)
        ? superLinearReason(node.text)
        : buildsRegex(node) && builtCountMax-- <= 0 && 'it is built at run time; use compileRegex';
      if (!reason) continue;
      const line = file.getLineAndCharacterOfPosition(node.getStart(file)).line + 1;
      yield { path, line, text: `this regular expression may take more than linear time: ${reason}` };
    }
  }
};

function buildsRegex(node: ts.Node): boolean {
  if (!ts.isCallExpression(node) && !ts.isNewExpression(node)) return false;
  const { expression: callee, arguments: [first] = [] } = node;
  if (ts.isIdentifier(callee)) return callee.text === 'RegExp';
  const isText = first !== undefined && (ts.isStringLiteralLike(first) || ts.isTemplateExpression(first));
  return isText && ts.isPropertyAccessExpression(callee) && ['match', 'matchAll', 'search'].includes(callee.name.text);
}
