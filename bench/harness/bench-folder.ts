import { join } from 'node:path';
import { root } from '#paths';

/** The bench folder of the source tree, which holds the schemas and baselines. */
export const benchFolder = join(root, 'bench');
