// Fails if the committed declarations of the addon differ from native/src/binding.
import { readFileSync } from 'node:fs';
import { currentAddonTypes } from './bootstrap/addon-types.mjs';
import { addonTypes } from './bootstrap/paths.mjs';

if (readFileSync(addonTypes, 'utf8') !== (await currentAddonTypes())) {
  console.log(`${addonTypes} is out of date: run npm run generate`);
  process.exitCode = 1;
}
