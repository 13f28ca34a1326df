import { existsSync } from 'node:fs';
import pg from 'pg';
import { expect, onTestFinished, test } from 'vitest';
import { launch } from '../e2e/browser/chromium.js';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import { startExample } from '../support/example.js';

// Runs `npm run example -- database-changes`. SCREENSHOT_FILE names a file for a picture of the page.

removeDirectoriesAfterwards();

const patiently = { timeout: 90_000 };

test('the page follows inserts, updates, deletes and truncates, and Ctrl-C removes the database', async () => {
  const { exited, output, interrupt } = await startExample('database-changes');
  await expect.poll(output, patiently).toContain('Ctrl-C');
  const database = new pg.Client(/psql (\S+)/.exec(output())?.[1]);
  await database.connect();
  const browser = await launch();
  onTestFinished(() => browser.close());
  const page = await browser.newPage({ viewport: { width: 800, height: 520 } });
  await page.goto(/Page +(\S+)/.exec(output())?.[1] ?? '');
  const rows = () => page.locator('#rows tr').allInnerTexts();

  await expect.poll(rows, patiently).toHaveLength(5);
  // The shop changes the stock.
  await expect.poll(rows, patiently).not.toEqual(await rows());
  const screenshot = process.env['SCREENSHOT_FILE'];
  if (screenshot !== undefined) await page.screenshot({ path: screenshot });

  await database.query(`DELETE FROM products; INSERT INTO products VALUES (10, '<b>Malt</b>', 1.25, 7)`);
  await expect.poll(rows, patiently).toEqual(['<b>Malt</b>\t1.25\t7']);
  await database.query('UPDATE products SET id = 11, price = price * 2');
  await expect.poll(rows, patiently).toEqual(['<b>Malt</b>\t2.50\t7']);
  await database.query('TRUNCATE products');
  await expect.poll(rows, patiently).toEqual([]);

  const directory = (await database.query('SHOW data_directory')).rows[0].data_directory;
  await database.end();
  interrupt();
  expect(await exited).toEqual([0, null]);
  expect(existsSync(directory)).toBe(false);
});
