import { readdirSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@millrace/client';
import type { Browser, Page } from 'playwright-core';
import { expect, onTestFinished, test, vi } from 'vitest';
import { startSlowLink } from '../../../bench/load/slow-link.js';
import { allSymbols } from '../../../examples/market/model.mjs';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { startExample } from '../../support/example.js';
import { auditMarket } from '../../support/market.js';
import { launch } from './chromium.js';

// Runs what `npm run example` runs. SCREENSHOT_FILE names a file for a picture of the page.

removeDirectoriesAfterwards();
vi.setConfig({ testTimeout: 600_000 });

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
  const page = await browser.newPage({ viewport: { width: 1200, height: 776 }, deviceScaleFactor: 1.25 });
  const errors: Error[] = [];
  page.on('pageerror', (error) => errors.push(error));
  onTestFinished(() => expect(errors).toEqual([]));
  if (gateways !== undefined) await page.route('**/gateways', (route) => route.fulfill({ body: gateways }));
  await page.goto(url);
  await expectStatus(page, 'Watchlist', /^live/);
  return page;
}

const panel = (page: Page, name: string) => page.getByRole('region', { name });
const expectStatus = (page: Page, name: string, expected: RegExp) =>
  expect.poll(() => panel(page, name).getByRole('status').textContent(), patiently).toMatch(expected);
const connection = (page: Page) => page.locator('header').getByRole('status').textContent();
const click = (page: Page, name: string) => page.getByRole('button', { name }).first().click();
const expectText = (page: Page, name: string, expected: RegExp) =>
  expect.poll(async () => (await panel(page, name).allInnerTexts()).join().replace(/\s+/g, ' '), patiently).toMatch(expected);
const online = (page: Page) => page.getByRole('list', { name: 'Online' }).getByRole('listitem').allTextContents();
const statuses = (page: Page) => panel(page, 'Orders').locator('.badge').allTextContents();
const tradeIds = (page: Page) =>
  page.evaluate<string[]>(`[...document.querySelectorAll('[data-id]')].map((row) => row.dataset.id)`);

async function fillIn(page: Page, symbol: string, shares: number, limit = '', seconds = 300): Promise<void> {
  await click(page, symbol);
  await page.getByLabel('Shares').fill(String(shares));
  await page.getByLabel('Limit').fill(limit);
  await page.getByLabel('Valid for').fill(String(seconds));
}

async function buyNow(page: Page, symbol: string, shares: number): Promise<void> {
  // No price reaches this limit.
  await fillIn(page, symbol, shares, '400');
  await click(page, 'buy');
  await expectText(page, 'Orders', new RegExp(`buy ${shares} ${symbol} \\S+ filled`));
}

/** When the simulator published each of the prices that the page shows. */
const timesScript = `[...document.querySelectorAll('[data-time]')].map(({ dataset }) => Number(dataset.time))`;

/** Waits until the page shows `count` prices, all of which were published after this call. */
async function expectNewPrices(page: Page, count: number): Promise<void> {
  const now = Date.now();
  const newPrices = async () => (await page.evaluate<number[]>(timesScript)).filter((time) => time > now);
  await expect.poll(newPrices, patiently).toHaveLength(count);
}

test('visitors trade on the page while nodes and the exchange are killed, no money is lost, and Ctrl-C cleans up', async () => {
  const { browser, origin, output, interrupt, exited, temporary } = await startMarket();
  const gateways = await gatewaysOf(origin);
  const admin = await connect(gateways, { auth: { username: 'admin', password: /password (\w+)/.exec(output())?.[1] ?? '' } });
  onTestFinished(() => admin.destroy());
  const ann = await open(browser, `${origin}/?visitor=ann`);
  const otherTab = await open(browser, `${origin}/?visitor=ann`);
  const ben = await open(browser, `${origin}/?visitor=ben`);
  await expect.poll(() => online(ann), patiently).toEqual(['ann', 'ben']);

  // Two tabs race for the balance. No price falls to this limit, so the winner stays open.
  const tabs = [ann, otherTab];
  for (const tab of tabs) await fillIn(tab, 'BOLX', 6000, '1');
  await Promise.all(tabs.map((tab) => click(tab, 'buy')));
  for (const tab of tabs) await expect.poll(() => statuses(tab), patiently).toEqual(['rejected', 'open']);
  const alerts = async () => (await Promise.all(tabs.map((tab) => tab.getByRole('alert').textContent()))).sort();
  await expect.poll(alerts, patiently).toEqual(['', 'You do not have enough cash.']);
  await expectText(ann, 'Balance', /\$4,000.00 to spend, and \$6,000.00 reserved/);
  await click(otherTab, 'cancel');
  await expectText(ann, 'Balance', /\$10,000.00 to spend, and \$0.00 reserved/);
  await otherTab.close();

  await fillIn(ann, 'DATQ', 25, '12.50', 2);
  await click(ann, 'buy');
  await expect.poll(() => statuses(ann), patiently).toEqual(['expired', 'rejected', 'cancelled']);
  await expectText(ann, 'Balance', /\$10,000.00 to spend/);

  await buyNow(ben, 'TORQ', 3);
  await fillIn(ben, 'TORQ', 4, '1');
  await click(ben, 'sell');
  await ben.getByText('You have 3 TORQ to sell.').waitFor(patiently);
  await ann.getByLabel('Watch', { exact: true }).selectOption('VERX');
  await expectNewPrices(ann, 9);
  await ann.reload();

  // The reply grows, and continues in a page that is loaded meanwhile.
  await click(ben, 'Review my account');
  await expectText(ben, 'Analyst', /Your shares make up \d+%/);
  await ben.reload();
  await expectText(ben, 'Analyst', /You hold 1 of 1,000 symbols.*you miss nothing\./);
  expect(await panel(ann, 'Analyst').locator('blockquote').textContent()).toBe('');

  // The example kills each node in turn, so it soon kills the one that this page uses.
  await buyNow(ann, 'LUMX', 10);
  await buyNow(ann, 'KAPQ', 5);
  await fillIn(ann, 'GEMX', 40, '15');
  await click(ann, 'buy');
  await expectText(ann, 'Balance', /\$600.00 reserved/);
  const [, nodeId] = /node (\d)/.exec((await connection(ann)) ?? '') ?? [];
  await ann.getByText(`node ${nodeId} up`).waitFor(patiently);
  await ann.getByText(`node ${nodeId} killed`).waitFor(patiently);
  await expectNewPrices(ann, 8);
  await expect.poll(() => connection(ann), patiently).toMatch(new RegExp(`uses node [^${nodeId}]`));
  await buyNow(ann, 'ZENX', 8);
  await expect.poll(() => ann.getByRole('img').getAttribute('aria-label'), patiently).toMatch(/^\d{2,} prices/);
  await ann.evaluate(`{
    const quote = document.querySelector('blockquote');
    window.reviews = new Set();
    new MutationObserver(() => reviews.add(quote.textContent)).observe(quote, { subtree: true, characterData: true });
  }`);
  await click(ann, 'Review my account');
  await expectText(ann, 'Analyst', /move at random/);
  const screenshot = process.env['SCREENSHOT_FILE'];
  if (screenshot !== undefined) {
    await ann.getByLabel('Limit').clear();
    await ann.mouse.click(0, 0).then(() => ann.screenshot({ path: screenshot }));
  }
  await expectText(ann, 'Analyst', /you miss nothing\./);
  expect(await ann.evaluate('reviews.size')).toBeGreaterThan(2);

  await expect.poll(output, patiently).toContain('killing the exchange');
  await buyNow(ben, 'MINQ', 2);
  expect(await statuses(ben)).toEqual(['filled', 'rejected', 'filled']);
  await ben.close();
  await expect.poll(() => online(ann), patiently).toEqual(['ann']);

  // Older pages join the list without a gap or a repeat.
  expect(await tradeIds(ann)).toHaveLength(12);
  for (const count of [24, 36]) {
    await expect.poll(async () => (await admin.history('trades')).records.length, patiently).toBeGreaterThan(count);
    await click(ann, 'Older trades');
    await expect.poll(() => tradeIds(ann), patiently).toHaveLength(count);
  }
  const shown = (await tradeIds(ann)).reverse();
  const { tape, accounts } = await auditMarket(admin);
  expect(tape.join()).toContain(shown.join());
  expect(accounts.get('ann')?.shares).toEqual({ LUMX: 10, KAPQ: 5, ZENX: 8 });
  expect(accounts.get('ben')?.shares).toEqual({ TORQ: 3, MINQ: 2 });

  interrupt();
  expect(await exited).toEqual([0, null]);
  expect(readdirSync(temporary)).toEqual([]);
  for (const url of [origin, ...gateways.map((gateway) => `http://${gateway}`)]) await expect(fetch(url)).rejects.toThrow();
  for (const name of ['Watchlist', 'Chart', 'Balance']) await expectStatus(ann, name, /^stale/);
  await expect.poll(() => connection(ann), patiently).toMatch(/^reconnecting/);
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
  await expectStatus(page, 'Watchlist', /^live/);

  // After 30 s at this rate, a queue of all updates would hold 32 prices for each symbol.
  limitTo(6000);
  await sleep(30_000);
  const checkedAt = Date.now();
  await recordShownPrices();
  expect(await oldPricesShown(checkedAt)).toBeLessThanOrEqual(8);

  // At this rate, one price for each symbol takes more than 10 s.
  limitTo(500);
  await expectStatus(page, 'Watchlist', /^stale ([3-9]|\d\d+) s/);
  limitTo(Number.POSITIVE_INFINITY);
  await expectStatus(page, 'Watchlist', /^live/);
  await expectNewPrices(page, count);
});
