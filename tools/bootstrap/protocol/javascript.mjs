import { join } from 'node:path';
import * as pbjs from 'protobufjs-cli/pbjs.js';
import { protoEntry, protoFolder } from '../paths.mjs';

// Use numbers and not Long objects, since packages/protocol/src/proto/messages.ts rejects values beyond the safe integer range.
// Unused functions are omitted.
const options = [
  ...['--target', 'static-module', '--wrap', 'es6', '--es6', '--force-number', '--no-comments'],
  ...['--no-create', '--no-verify', '--no-convert', '--no-delimited', '--no-service', '--no-typeurl'],
];

// Matches the default of a 64-bit field, which is a Long if that library is present. Our fields must be numbers even when
// absent.
const longDefault = /\$util\.Long \? \$util\.Long\.fromBits\(0, ?0, ?true\) : 0/g;

// Matches the generated oneof accessors, which search a message's keys and delete every other member for each message. They
// are replaced by accessors that remember the member that the decoder set.
const oneOf =
  /"(\w+)", \{\s*get: \$util\.oneOfGetter\(\$oneOfFields = \[[^\]]*\]\),\s*set: \$util\.oneOfSetter\(\$oneOfFields\)\s*\}/g;

/** @param {string} _ @param {string} name */
function cachedOneOfAccessors(_, name) {
  const own = `this.$${name}`;
  return `"${name}", {
                get: function () { return ${own}; },
                set: function (member) {
                    if (${own} !== $undefined && ${own} !== member)
                        delete this[${own}];
                    ${own} = member;
                }
            }`;
}

const oneOfFields = /\n *let \$oneOfFields;\n/g;

/** @param {string} output */
function postProcess(output) {
  return output.replace(longDefault, '0').replace(oneOf, cachedOneOfAccessors).replace(oneOfFields, '');
}

/** Generates encoders and decoders for every message. @returns {Promise<string>} */
export function protocolJavascript() {
  return new Promise((resolve, reject) => {
    pbjs.main([...options, '--path', protoFolder, join(protoFolder, protoEntry)], (error, output) => {
      if (error !== null || output === undefined) reject(error ?? new Error('pbjs produced no output'));
      else resolve(postProcess(output));
    });
  });
}
