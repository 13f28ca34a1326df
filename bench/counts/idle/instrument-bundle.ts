// Makes a bundle of the program count its function calls and loop iterations.

import { type ESTree, parseSync, Visitor } from 'vite';
import { countersName } from './layout.js';

/** Returns the new source. `addSite` numbers the counters. */
export function instrumentBundle(source: string, addSite: (name: string) => number): string {
  // esbuild starts each source file with a comment.
  const files = [...source.matchAll(/^\/\/ (\S+\.[cm]?[jt]s)$/gm)];
  const insertions: [at: number, text: string][] = [];
  const count = (node: ESTree.Node, body: ESTree.Node | null) => {
    if (body === null) return;
    const line = source.slice(source.lastIndexOf('\n', node.start) + 1, source.indexOf('\n', node.start));
    const site = addSite(`${files.findLast(({ index }) => index <= node.start)?.[1]}: ${line.trim().slice(0, 100)}`);
    const step = `${countersName}[${site}]++`;
    if (body.type === 'BlockStatement') insertions.push([body.start + 1, `${step};`]);
    else if (node.type === 'ArrowFunctionExpression') insertions.push([body.start, `(${step}, `], [body.end, ')']);
    else insertions.push([body.start, `{${step};`], [body.end, '}']);
  };
  const types = ['FunctionDeclaration', 'FunctionExpression', 'ArrowFunctionExpression'].concat(
    ['For', 'ForIn', 'ForOf', 'While', 'DoWhile'].map((kind) => `${kind}Statement`),
  );
  const visit = (node: ESTree.Function) => count(node, node.body);
  new Visitor(Object.fromEntries(types.map((type) => [type, visit]))).visit(parseSync('bundle.mjs', source).program);
  // Where two bodies end together, the inner one was visited later and must be closed first.
  const sorted = insertions.reverse().sort(([one], [other]) => one - other);
  return (
    sorted.map(([at, text], index) => source.slice(sorted[index - 1]?.[0] ?? 0, at) + text).join('') +
    source.slice(sorted.at(-1)?.[0])
  );
}
