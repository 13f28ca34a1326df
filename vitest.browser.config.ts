import { defineConfig } from 'vitest/config';

/** Pages in a real Chromium, against a real node. */
export default defineConfig({
  test: {
    include: ['test/e2e/browser/**/*.test.ts'],
    testTimeout: 60_000,
    hookTimeout: 60_000,
    expect: { poll: { timeout: 30_000 } },
  },
});
