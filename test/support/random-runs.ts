const scale = Number(process.env['RANDOM_TEST_SCALE'] ?? 1);
if (!(scale >= 1)) throw new Error(`RANDOM_TEST_SCALE must be a number of at least 1, not "${process.env['RANDOM_TEST_SCALE']}"`);

/** The number of runs or seeds of a randomized test: `count` in CI, and four times as many in `npm run test:all`. */
export const randomRuns = (count: number) => Math.ceil(count * scale);

/** The seed of randomized tests. It is fixed, so that a result can be repeated. `npm run seeds` tries new ones. */
export const testSeed = Number(process.env['TEST_SEED'] ?? 1);
