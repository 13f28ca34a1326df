import { existsSync, mkdirSync, rmSync, symlinkSync } from 'node:fs';
import { join, relative } from 'node:path';
import { buildAddon, isAddonFresh } from './addon.mjs';
import { buildBundle, isBundleFresh } from './bundle.mjs';
import { buildConsole, isConsoleFresh } from './console.mjs';
import { install, isInstalled } from './install.mjs';
import { areModulesFresh, buildModules } from './modules.mjs';
import { cliMain, nodeModules } from './paths.mjs';
import { buildProtocol, isProtocolFresh } from './protocol.mjs';

/**
 * @typedef {object} Product
 * @property {() => boolean} isFresh
 * @property {(lock: import('./lock.mjs').Lock) => Promise<void>} make
 */

/** @typedef {import('./addon.mjs').BuildKind} BuildKind */

const commandLink = join(nodeModules, '.bin', 'millrace');

/**
 * The chains are built in parallel, and the products of one chain in order. npm and cargo both begin by
 * downloading, and cargo ends with one large crate that cannot keep every core busy.
 * @param {BuildKind} kind
 * @returns {readonly (readonly Product[])[]}
 */
const chainsOf = (kind) => [
  [{ isFresh: () => isAddonFresh(kind), make: (lock) => buildAddon(kind, lock) }],
  [
    { isFresh: isInstalled, make: install },
    { isFresh: isProtocolFresh, make: buildProtocol },
    { isFresh: areModulesFresh, make: buildModules },
    { isFresh: isBundleFresh, make: buildBundle },
    { isFresh: isConsoleFresh, make: buildConsole },
    { isFresh: () => existsSync(commandLink), make: linkCommand },
  ],
];

/** @param {BuildKind} kind */
export function isBuilt(kind) {
  return chainsOf(kind)
    .flat()
    .every((product) => product.isFresh());
}

/** Installs and builds whatever is out of date. @param {BuildKind} kind @param {import('./lock.mjs').Lock} lock */
export async function build(kind, lock) {
  const results = await Promise.allSettled(
    chainsOf(kind).map(async (chain) => {
      for (const product of chain) if (!product.isFresh()) await product.make(lock);
    }),
  );
  // A failure is reported only now, so that the lock is not released while the other chain is still writing.
  for (const result of results) if (result.status === 'rejected') throw result.reason;
}

async function linkCommand() {
  mkdirSync(join(nodeModules, '.bin'), { recursive: true });
  rmSync(commandLink, { force: true });
  symlinkSync(relative(join(nodeModules, '.bin'), cliMain), commandLink);
}
