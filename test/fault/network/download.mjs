// Downloads kafkajs and Porcupine for the linearizability test, which cannot do that from its empty network namespace.

import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { loadBuilt } from '../../support/built.mjs';

/** @type {typeof import('../../../bench/peers/installed.js')} */
const { installedNpmPackages } = await loadBuilt('bench/peers/installed.js');

await installedNpmPackages(fileURLToPath(new URL('../../conformance/clients', import.meta.url)));
execFileSync('go', ['mod', 'download'], { cwd: new URL('../../support/state/porcupine', import.meta.url), stdio: 'inherit' });
