import { type Client, connect } from '@millrace/client';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, beforeEach, expect } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, type RunningNode, startNode } from '../../support/node-process.mjs';
import { smallInternalTopics } from '../../support/transactions.js';
import { launch } from './chromium.js';
import { openConsole } from './console-page.js';

/** The node, browser and page that the tests of one file share. The hooks of `useConsole` set the fields. */
interface ConsoleSuite {
  node: RunningNode;
  client: Client;
  /** The page of the current test. */
  page: Page;
  /** Starts the node again at the same address, after a test has killed it. */
  restartNode(): Promise<void>;
}

/** Starts a node and Chromium for a test file. Each test gets a new console page, which must have no problem at its end. */
export function useConsole(): Readonly<ConsoleSuite> {
  let browser: Browser;
  let data: string;
  const suite = {
    async restartNode() {
      suite.node = await startNode(data, ['--gateway', suite.node.gateway]);
    },
  } as ConsoleSuite;

  removeDirectoriesAfterwards();
  beforeAll(async () => {
    data = await newDirectory();
    [browser, suite.node] = await Promise.all([launch(), startNode(data, smallInternalTopics)]);
    suite.client = await connect(suite.node.gateway);
  });
  afterAll(async () => {
    await suite.client?.close().catch(() => undefined);
    await browser?.close();
    killAll();
  });
  beforeEach(async () => {
    const { page, problems, hosts } = await openConsole(browser, suite.node.url);
    suite.page = page;
    return async () => {
      expect(problems).toEqual([]);
      // The page must talk only to the node.
      expect([...hosts]).toEqual([new URL(suite.node.url).host]);
      await page.context().close();
    };
  });
  return suite;
}
