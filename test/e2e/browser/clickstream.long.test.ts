import { readdirSync } from 'node:fs';
import { connect } from '@millrace/client';
import { expect, onTestFinished, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { startExample } from '../../support/example.js';
import { launch } from './chromium.js';

// Runs what `npm run example -- clickstream` runs. SCREENSHOT_FILE names a file for a picture of the dashboard.

removeDirectoriesAfterwards();

const patiently = { timeout: 90_000 };

test('the clickstream example shows sessions and top pages live, and cleans up after Ctrl-C', { timeout: 300_000 }, async () => {
  const { temporary, exited, output, interrupt } = await startExample('clickstream');
  await expect.poll(output, patiently).toContain('Ctrl-C');
  const url = new URL(/Dashboard +(\S+)/.exec(output())?.[1] ?? '');

  const browser = await launch();
  onTestFinished(() => browser.close());
  const page = await browser.newPage({ viewport: { width: 1100, height: 780 } });
  const errors: Error[] = [];
  page.on('pageerror', (error) => errors.push(error));
  await page.goto(url.href);
  const rows = async (id: string) => (await page.locator(`#${id} tr`).allInnerTexts()).map((row) => row.trim());
  await expect.poll(() => page.getByRole('status').textContent(), patiently).toBe('live');
  // The simulated visitors fill every table.
  for (const id of ['pages', 'lengths', 'sessions']) await expect.poll(() => rows(id), patiently).toHaveLength(8);
  const screenshot = process.env['SCREENSHOT_FILE'];
  if (screenshot !== undefined) await page.screenshot({ path: screenshot });

  // Known clicks, in a later minute than those of the simulated visitors. The last one ends the session, and one is not JSON.
  const client = await connect(url.searchParams.get('gateway') ?? '');
  const producer = client.producer();
  const minute = (Math.floor(Date.now() / 60_000) + 20) * 60_000;
  const click = (value: string, ms: number) => producer.send({ topic: 'clicks', key: 'ada', value, timestamp: minute + ms });
  await click('{', 0);
  for (const [path, ms] of [
    ['/new', 0],
    ['/new', 4000],
    ['/old', 2000],
    ['/new', 30_000],
  ] as const)
    await click(JSON.stringify({ page: path }), ms);
  await expect.poll(() => rows('pages'), patiently).toEqual(['/new\t3', '/old\t1']);
  await expect
    .poll(async () => (await rows('sessions'))[0], patiently)
    .toMatch(/^ada\t\d\d:\d\d:04\t4\.0 s\t\/new → \/new → \/old$/);
  const dead = client.table('bad-clicks');
  await expect.poll(() => [...dead.keys()], patiently).toEqual(['ada']);
  await client.close();
  expect(errors).toEqual([]);

  interrupt();
  expect(await exited).toEqual([0, null]);
  expect(readdirSync(temporary)).toEqual([]);
  await expect.poll(() => page.getByRole('status').textContent(), patiently).toBe('stale');
});
