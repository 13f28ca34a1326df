import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { pageOf } from '../../../bench/report/html/page.js';
import type { Results } from '../../../bench/report/results.js';
import { launch } from './chromium.js';

let browser: Browser;
const directory = mkdtempSync(join(tmpdir(), 'millrace-report-'));
const file = join(directory, 'latest.html');

beforeAll(async () => {
  const results = readFileSync(new URL('../../../bench/report/fixtures/quick.json', import.meta.url), 'utf8');
  writeFileSync(file, pageOf(JSON.parse(results) as Results));
  browser = await launch();
});

afterAll(async () => {
  await browser?.close();
  rmSync(directory, { recursive: true, force: true });
});

test.each([1200, 400])('the benchmark report is self-contained and renders at a width of %i pixels', async (width) => {
  const page = await browser.newPage({ viewport: { width, height: 900 } });
  const [requests, consoleMessages]: [string[], string[]] = [[], []];
  page.on('request', (request) => requests.push(request.url()));
  page.on('console', (message) => consoleMessages.push(message.text()));
  await page.goto(pathToFileURL(file).href);
  expect([requests, consoleMessages]).toEqual([[pathToFileURL(file).href], []]);
  // Nothing overflows horizontally, and every chart is large enough to see.
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(width);
  const charts = page.getByRole('img', { name: /Bars|by/ });
  expect(await charts.count()).toBeGreaterThan(10);
  for (const chart of await charts.all()) expect((await chart.boundingBox())?.height).toBeGreaterThan(30);
  await page.close();
});
