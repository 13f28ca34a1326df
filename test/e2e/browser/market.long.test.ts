import { readdirSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Browser, Page } from 'playwright-core';
import { expect, onTestFinished, test, vi } from 'vitest';
import { startSlowLink } from '../../../bench/load/slow-link.js';
import { allSymbols } from '../../../examples/market/model.mjs';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { startExample } from '../../support/example.js';
import { launch } from './chromium.js';

// Runs what `npm run example` runs. SCREENSHOT_FILE names a file for a picture of the page.

removeDirectoriesAfterwards();
vi.setConfig({ testTimeout: 400_000 });

const patiently = { timeout: 120_000 };

async function startMarket() {
  const example = await startExample();
  await expect.poll(example.output, patiently).toContain('Ctrl-C');
  const browser = await launch();
  onTestFinished(() => browser.close());
  return { ...example, browser, origin: new URL(/Ann +(\S+)/.exec(example.output())?.[1] ?? '').origin };
}

const gatewaysOf = async (origin: string) => (await (await fetch(`${origin}/gateways`)).text()).split(',');

async function open(browser: Browser, url: string, gateways?: string): Promise<Page> {
  const page = await browser.newPage({ viewport: { width: 1060, height: 760 }, deviceScaleFactor: 1.5 });
  const errors: Error[] = [];
  page.on('pageerror', (error) => errors.push(error));
  onTestFinished(() => expect(errors).toEqual([]));
  if (gateways !== undefined) await page.route('**/gateways', (route) => route.fulfill({ body: gateways }));
  await page.goto(url);
  await expectStatus(page, 'Prices', /^live · lag/);
  return page;
}

const status = async (page: Page, name: string) => (await page.locator(`[role=status][aria-label=${name}]`).textContent()) ?? '';
const expectStatus = (page: Page, name: string, expected: RegExp) =>
  expect.poll(() => status(page, name), patiently).toMatch(expected);
const symbolsIn = (page: Page, table: string) => page.locator(`table[aria-label=${table}] th`).allInnerTexts();
const click = (page: Page, symbol: string, name: string) =>
  page.getByRole('row', { name: symbol }).getByRole('button', { name }).click();

/** When the exchange published each of the prices that the page shows. */
const timesScript = `[...document.querySelectorAll('[data-time]')].map(({ dataset }) => Number(dataset.time))`;

/** Waits until the page shows `count` prices, all of which were published after this call. */
async function expectNewPrices(page: Page, count: number): Promise<void> {
  const now = Date.now();
  const newPrices = async () => (await page.evaluate<number[]>(timesScript)).filter((time) => time > now);
  await expect.poll(newPrices, patiently).toHaveLength(count);
}

test('two visitors see only their own orders, prices continue when a node is killed, and Ctrl-C cleans up', async () => {
  const { browser, origin, output, interrupt, exited, temporary } = await startMarket();
  const ann = await open(browser, `${origin}/?visitor=ann`);
  const ben = await open(browser, `${origin}/?visitor=ben`);

  await click(ann, 'BOLX', 'remove');
  for (const symbol of ['verx', 'KAPQ']) {
    await ann.getByLabel('Symbol').fill(symbol);
    await ann.getByRole('button', { name: 'watch' }).click();
  }
  await expect.poll(() => symbolsIn(ann, 'Prices')).toEqual(['DATQ', 'LUMX', 'TORQ', 'ZENX', 'VERX', 'KAPQ']);
  await expectNewPrices(ann, 6);

  const place = async (page: Page, symbol: string, side: string) => {
    await click(page, symbol, side);
    await expect.poll(() => symbolsIn(page, 'Orders'), patiently).toContain(symbol);
  };
  await place(ann, 'LUMX', 'buy');
  await place(ben, 'BOLX', 'sell');
  await place(ann, 'VERX', 'sell');
  await place(ann, 'DATQ', 'buy');

  // The example kills each node in turn, so it soon kills the one that this page uses.
  const [, nodeId] = /node (\d)/.exec(await status(ann, 'Connection')) ?? [];
  await ann.getByText(`node ${nodeId} killed`).waitFor(patiently);
  await expectNewPrices(ann, 6);
  await expectStatus(ann, 'Connection', new RegExp(`uses node [^${nodeId}]`));
  await place(ann, 'ZENX', 'buy');
  await expectStatus(ann, 'Prices', /^live/);
  await ann.getByLabel('Chart of').selectOption('LUMX');
  await expectStatus(ann, 'History', /^live · \d{2,} points/);
  const screenshot = process.env['SCREENSHOT_FILE'];
  if (screenshot !== undefined) await ann.mouse.click(0, 0).then(() => ann.screenshot({ path: screenshot }));
  await place(ben, 'TORQ', 'buy');
  await ann.getByText(`node ${nodeId} up`).waitFor(patiently);
  expect(output()).toContain(`killing node ${nodeId}`);

  // Orders have one partition, so each page's last order arrived after the other's earlier ones would have.
  await place(ann, 'KAPQ', 'buy');
  expect(await symbolsIn(ann, 'Orders')).toEqual(['KAPQ', 'ZENX', 'DATQ', 'VERX', 'LUMX']);
  expect(await symbolsIn(ben, 'Orders')).toEqual(['TORQ', 'BOLX']);
  await ben.reload();
  await expect.poll(() => symbolsIn(ben, 'Orders'), patiently).toEqual(['TORQ', 'BOLX']);

  const gateways = await gatewaysOf(origin);
  interrupt();
  expect(await exited).toEqual([0, null]);
  expect(readdirSync(temporary)).toEqual([]);
  for (const url of [origin, ...gateways.map((gateway) => `http://${gateway}`)]) await expect(fetch(url)).rejects.toThrow();
  await expectStatus(ann, 'Prices', /^stale/);
  await expectStatus(ann, 'History', /^stale/);
  await expectStatus(ann, 'Connection', /^reconnecting/);
});

test('a page skips old prices after a freeze and on a slow link, and says when it is behind', async () => {
  const { browser, origin } = await startMarket();
  const links = await Promise.all((await gatewaysOf(origin)).map(startSlowLink));
  for (const link of links) onTestFinished(link.close);
  const limitTo = (bytesPerSecond: number) => {
    for (const link of links) link.bytesPerSecond = bytesPerSecond;
  };
  // Each symbol changes twice a second, so these need about 13 KB/s.
  const count = 100;
  const page = await open(browser, `${origin}/?watch=${allSymbols.slice(0, count)}`, links.map(({ address }) => address).join());
  await expectNewPrices(page, count);

  const recordShownPrices = () =>
    page.evaluate(`{
      const shown = (window.shown = ${timesScript}.map(() => new Set()));
      const record = () => ${timesScript}.forEach((time, row) => shown[row].add(time));
      new MutationObserver(record).observe(document.body, { subtree: true, attributeFilter: ['data-time'] });
    }`);
  /** Lets the page catch up, and returns the largest number of older prices that it has shown for one symbol on the way. */
  const oldPricesShown = async (now: number) => {
    await expectNewPrices(page, count);
    return page.evaluate(`Math.max(...shown.map((times) => [...times].filter((time) => time < ${now}).length))`);
  };

  // A replay of the 20 s would show 40 prices for each symbol.
  const session = await page.context().newCDPSession(page);
  await session.send('Debugger.enable');
  await recordShownPrices();
  await session.send('Debugger.pause');
  await sleep(20_000);
  const thawedAt = Date.now();
  await session.send('Debugger.resume');
  expect(await oldPricesShown(thawedAt)).toBeLessThanOrEqual(8);
  await expectStatus(page, 'Prices', /^live/);

  // After 30 s at this rate, a queue of all updates would hold 32 prices for each symbol.
  limitTo(6000);
  await sleep(30_000);
  const checkedAt = Date.now();
  await recordShownPrices();
  expect(await oldPricesShown(checkedAt)).toBeLessThanOrEqual(8);

  // At this rate, one price for each symbol takes more than 10 s.
  limitTo(500);
  await expectStatus(page, 'Prices', /^stale · lag ([3-9]|\d\d+)\./);
  limitTo(Number.POSITIVE_INFINITY);
  await expectStatus(page, 'Prices', /^live/);
  await expectNewPrices(page, count);
});
