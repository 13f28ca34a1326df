import { root } from '#paths';
import { generate } from './generators.ts';
import { currentSurface } from './stable-surface.ts';
import { generatedIsFresh } from './tidy/generated-rule.ts';
import * as repositoryRules from './tidy/repository-rules.ts';
import * as rustRules from './tidy/rust-rules.ts';
import { surfaceIsKept } from './tidy/surface-rule.ts';
import { readTree } from './tidy/tree.ts';
import * as typescriptRules from './tidy/typescript-rules.ts';

const tree = readTree(root);
const rules = [...Object.values(typescriptRules), ...Object.values(rustRules), ...Object.values(repositoryRules)];
const findings = [
  ...rules.flatMap((rule) => [...rule(tree)]),
  ...generatedIsFresh(tree, await generate()),
  ...surfaceIsKept(tree, currentSurface()),
];
for (const { path, line, text } of findings) {
  console.log(`${path}${line === undefined ? '' : `:${line}`}: ${text}`);
}
process.exitCode = findings.length === 0 ? 0 : 1;
