import { text as readText } from 'node:stream/consumers';
import axe from 'axe-core';
import type { Browser, Locator, Page } from 'playwright-core';
import { expect } from 'vitest';

/** An open console page, with the problems and hosts that each test checks at its end. */
export interface ConsolePage {
  readonly page: Page;
  /** Uncaught exceptions and Content Security Policy violations. */
  readonly problems: readonly string[];
  /** Hosts that the page sent requests to. */
  readonly hosts: ReadonlySet<string>;
}

/** Opens the console in a new page, logged in if a token is given. */
export async function openConsole(browser: Browser, url: string, token?: string): Promise<ConsolePage> {
  const context = await browser.newContext({ viewport: { width: 1280, height: 800 } });
  const page = await context.newPage();
  if (token !== undefined) await page.addInitScript(`sessionStorage.setItem('millrace.token', ${JSON.stringify(token)})`);
  const problems: string[] = [];
  const hosts = new Set<string>();
  page.on('pageerror', (error) => problems.push(error.message));
  page.on('console', (message) => {
    if (message.type() === 'error' && /Content Security Policy|Uncaught/.test(message.text())) problems.push(message.text());
  });
  page.on('request', (request) => hosts.add(new URL(request.url()).host));
  page.on('websocket', (socket) => hosts.add(new URL(socket.url()).host));
  // Most tests start at the list of topics, which is not the console's first page.
  await page.goto(url.includes('#') ? url : new URL('#/topics', url).href);
  await connected(page).waitFor();
  return { page, problems, hosts };
}

export function connected(page: Page): Locator {
  return page.getByRole('status', { name: 'Connection' }).filter({ hasText: 'Connected' });
}

export async function createTopic(page: Page, name: string, partitions = 1): Promise<void> {
  await page.getByRole('link', { name: 'Topics', exact: true }).click();
  await page.getByRole('button', { name: 'Create topic' }).first().click();
  const dialog = page.getByRole('dialog', { name: 'Create topic' });
  await dialog.getByLabel('Name').fill(name);
  await dialog.getByLabel('Partitions').fill(String(partitions));
  await dialog.getByRole('button', { name: 'Create' }).click();
  await page.getByRole('heading', { name, level: 1 }).waitFor();
}

/** Waits until the tail is live, so that records produced from now on will appear. */
export function waitUntilLive(page: Page): Promise<void> {
  return waitForState(page, 'Live');
}

/** Waits until the status of the record list has this text. */
export function waitForState(page: Page, state: string): Promise<void> {
  return page.getByRole('status', { name: 'Reading' }).filter({ hasText: state }).waitFor();
}

/** Exports the listed records, and returns the lines of the file. */
export async function exportedLines(page: Page, format: 'JSON' | 'CSV'): Promise<readonly string[]> {
  const [download] = await Promise.all([
    page.waitForEvent('download'),
    page.getByRole('button', { name: `Export ${format}` }).click(),
  ]);
  return (await readText(await download.createReadStream())).trimEnd().split(/\r?\n/);
}

export function records(page: Page): Locator {
  return page.getByRole('grid', { name: 'Records' });
}

/** The visible rows that contain this text. */
export function rowOf(page: Page, text: string): Locator {
  return records(page).getByRole('row').filter({ hasText: text });
}

export async function produce(
  page: Page,
  value: string,
  key = '',
  headers: Readonly<Record<string, string>> = {},
): Promise<void> {
  await page.getByRole('button', { name: 'Produce record' }).first().click();
  const dialog = page.getByRole('dialog', { name: 'Produce record' });
  await dialog.getByRole('textbox', { name: 'Key', exact: true }).fill(key);
  await dialog.getByRole('textbox', { name: 'Value', exact: true }).fill(value);
  for (const [index, [name, text]] of Object.entries(headers).entries()) {
    await dialog.getByRole('button', { name: 'Add header' }).click();
    await dialog.getByRole('textbox', { name: `Name of header ${index + 1}` }).fill(name);
    await dialog.getByRole('textbox', { name: `Value of header ${index + 1}` }).fill(text);
  }
  await dialog.getByRole('button', { name: 'Send' }).click();
  await dialog.getByRole('status').filter({ hasText: 'Stored in partition' }).waitFor();
  await dialog.getByRole('button', { name: 'Close', exact: true }).last().click();
}

export async function jumpTo(page: Page, kind: 'Newest (live)' | 'Beginning' | 'Offset' | 'Time', text?: string): Promise<void> {
  const form = page.getByRole('form', { name: 'Jump' });
  await form.getByLabel('Jump to').selectOption(kind);
  if (text !== undefined) await form.getByRole('textbox', { name: kind }).fill(text);
  await form.getByRole('button', { name: 'Go' }).click();
  // The old rows and their status stay until the page has handled the new URL and drawn the next frame.
  await page.evaluate('new Promise((done) => setTimeout(() => requestAnimationFrame(() => requestAnimationFrame(done))))');
}

/** Parses the counts from a label such as "Showing 12 of 3,400 received". */
export async function shownCounts(page: Page): Promise<{ readonly shown: number; readonly received: number }> {
  const text = (await page.getByText(/^Showing [\d,]+ of /).textContent()) ?? '';
  const numbers = [...text.matchAll(/[\d,]+/g)].map(([digits]) => Number(digits.replaceAll(',', '')));
  return { shown: numbers[0] ?? 0, received: numbers.at(-1) ?? 0 };
}

/** The offsets of the visible records. */
export async function offsetsOf(page: Page): Promise<readonly string[]> {
  const cells = await records(page).getByRole('gridcell').allInnerTexts();
  return cells.filter((_, index) => index % 5 === 2);
}

/** The text of one column of a table, without the heading. */
export async function column(table: Locator, heading: string): Promise<readonly string[]> {
  const index = (await table.getByRole('columnheader').allInnerTexts()).indexOf(heading);
  return table.locator(`tbody tr > :nth-child(${index + 1})`).allInnerTexts();
}

/** Waits until the page has loaded its data, and expects axe-core to find no violation on it, in the light and the dark theme. */
export async function expectAccessible(page: Page): Promise<void> {
  await expect.poll(() => page.locator('.loading').count(), { timeout: 60_000 }).toBe(0);
  if (!(await page.evaluate("'axe' in window"))) await page.evaluate(axe.source);
  for (const colorScheme of ['dark', 'light'] as const) {
    await page.emulateMedia({ colorScheme });
    const { violations } = await page.evaluate<axe.AxeResults>("axe.run({ resultTypes: ['violations'] })");
    const found = violations.flatMap(({ id, nodes }) =>
      nodes.map(({ html, failureSummary }) => `${id}: ${html} ${failureSummary}`),
    );
    expect.soft(found, `${page.url()} in ${colorScheme}`).toEqual([]);
  }
}
