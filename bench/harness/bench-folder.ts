import { fileURLToPath } from 'node:url';

// Unit tests load this file from bench/harness, and everything else loads its compiled form from dist/bench/harness.
const relativePath = import.meta.url.endsWith('.ts') ? '..' : '../../../bench';

/** The bench folder of the source tree, which holds the schemas and baselines. */
export const benchFolder = fileURLToPath(new URL(relativePath, import.meta.url));
