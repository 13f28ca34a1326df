// Vitest has no hook for the end of a worker, but it does tear down the worker's fixtures then.

import { test } from 'vitest';

const cleanups: (() => Promise<void>)[] = [];

/** Runs `cleanUp` after the last test file of this worker. */
export function onWorkerEnd(cleanUp: () => Promise<void>): void {
  cleanups.push(cleanUp);
}

// biome-ignore lint/correctness/noEmptyPattern: Vitest reads the dependencies of a fixture from this pattern.
const withFixture = test.extend('workerEnd', { scope: 'worker' }, ({}, { onCleanup }) => {
  onCleanup(async () => void (await Promise.all(cleanups.map((cleanUp) => cleanUp()))));
});

/** Sets the fixture up, by naming it in a hook. setup.ts calls this. */
export function watchWorkerEnd(): void {
  withFixture.beforeAll(({ workerEnd }) => workerEnd);
}
