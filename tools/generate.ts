import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { root } from '#paths';
import { generate } from './generators.ts';
import { currentSurface } from './stable-surface.ts';
import { surfacePath, updatedList } from './tidy/surface-rule.ts';
import { readTree } from './tidy/tree.ts';

const surfaceList = updatedList(readTree(root), currentSurface());

for (const [path, content] of new Map(await generate()).set(surfacePath, surfaceList)) {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), content);
  console.log(path);
}
