import type { Finding, Tree } from './tree.ts';

/** Needs cargo, so the `addon-types` stage checks it. */
const addonTypes = 'ts/native/generated/addon.d.ts';

/** Checks that the generated files exactly match the output of a fresh `npm run generate`. */
export function* generatedIsFresh(tree: Tree, fresh: ReadonlyMap<string, string>): Generator<Finding> {
  for (const [path, content] of fresh) {
    if (tree.get(path) !== content) yield { path, text: 'is out of date: run npm run generate' };
  }
  for (const path of tree.keys()) {
    if (/(^|\/)generated\//.test(path) && !fresh.has(path) && path !== addonTypes)
      yield { path, text: 'is not produced by any generator' };
  }
}
