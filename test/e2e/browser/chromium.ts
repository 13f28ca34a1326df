import { type Browser, chromium } from 'playwright-core';
import { chromiumPath } from '../../../ts/tools/stages/chromium.js';

/** Run headless, with all of Chromium's background network traffic disabled. */
const flags = [
  '--headless',
  '--no-sandbox',
  '--disable-gpu',
  '--disable-quic',
  '--no-first-run',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
];

export function launch(moreFlags: readonly string[] = []): Promise<Browser> {
  return chromium.launch({ executablePath: chromiumPath(), args: [...flags, ...moreFlags] });
}
