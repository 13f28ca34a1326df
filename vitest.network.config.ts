import { defineConfig } from 'vitest/config';

/** A node behind a slow line. Runs in a network namespace of its own, see ts/tools/stages/table.ts. */
export default defineConfig({
  test: {
    include: ['test/fault/network/**/*.test.ts'],
    // They have one line between them.
    maxWorkers: 1,
    testTimeout: 60_000,
    hookTimeout: 60_000,
  },
});
