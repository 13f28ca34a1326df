// The commands `millrace visitor set`, `list` and `delete`, which manage rule sets (docs/logins.md).
//
// A visitor is the holder of a limited token, typically a web page. A rule set is stored in the cluster. It says which issuer's
// JSON Web Tokens are accepted, and which topics and keys their claims give access to. With the rule `orders^={sub}/`, a token
// whose `sub` claim is `ann` may use the keys of `orders` that start with `ann/`. The issuer is an identity provider, or an
// application's backend that signs tokens itself.

import { isObject, tryParseJson } from '@millrace/common/json';
import { describeRules } from '@millrace/protocol/security/token-limits';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { readFileOfOption } from '../client/secrets.js';
import { limitOptions, limitsIn } from '../client/visitor-limits.js';
import { defineCommand } from '../command.js';
import { UsageError } from '../usage-error.js';

const name = { name: 'NAME', help: 'name of the rule set' };

export const visitorSet = defineCommand({
  summary: "Create or replace a set of rules, which give visitors their own keys by their tokens' claims",
  example: "millrace visitor set shop --issuer https://id.example --audience shop --read-topic 'orders^={sub}/'",
  positionals: [name],
  options: {
    issuer: { kind: 'text', value: 'ISSUER', help: 'accept the tokens with this iss claim; for a provider, its URL' },
    audience: { kind: 'list', value: 'NAME', help: "the aud or azp claim that a provider's tokens must have" },
    'jwks-url': { kind: 'text', value: 'URL', help: "the provider's keys, if OpenID Connect Discovery does not find them" },
    'public-key': { kind: 'list', value: 'FILE', help: 'PEM file with the public key of a backend that signs tokens itself' },
    ...limitOptions,
    'shares-keys-with': {
      kind: 'list',
      value: 'SET[:CLAIM]',
      help: 'another set in which this claim, or else every claim, means the same',
    },
    file: { kind: 'text', value: 'FILE', help: 'JSON file with further fields, as visitor list --json prints them' },
    ...clientOptions,
  },
  run({ options, positionals: [name = ''] }, terminal) {
    const { issuer, audience: audiences, 'jwks-url': jwksUrl, 'shares-keys-with': sharesKeysWith, file } = options;
    const publicKeys = options['public-key'].map((path) => readFileOfOption('--public-key', path));
    const fromFile = file ? tryParseJson(readFileOfOption('--file', file)) : {};
    if (!isObject(fromFile)) throw new UsageError(`${file} must hold a JSON object`);
    const given = Object.entries({ issuer, audiences, jwksUrl, publicKeys, sharesKeysWith, ...limitsIn(options) });
    // Options that were not given are undefined or empty lists. They are left out, so that they do not override `--file`.
    const fields = Object.fromEntries(given.filter(([, value]) => value !== undefined && Object(value).length !== 0));
    return withClient(options, terminal, async ({ admin }) => {
      await admin.setVisitorRules({ ...fromFile, ...fields, name });
      terminal.out(`stored the rule set ${name}; check it with millrace token explain\n`);
      return 'done';
    });
  },
});

export const visitorList = defineCommand({
  summary: 'List the rule sets for visitors',
  example: 'millrace visitor list',
  options: { ...jsonOption, ...clientOptions },
  run: ({ options }, terminal) =>
    withClient(options, terminal, async ({ admin }) => {
      for (const set of await admin.listVisitorRules()) {
        const lines = [`${set.name}: for tokens of ${set.issuer ?? 'this cluster'}`, ...describeRules(set)];
        terminal.out(`${options.json ? JSON.stringify(set) : lines.join('\n  ')}\n`);
      }
      return 'done';
    }),
});

export const visitorDelete = defineCommand({
  summary: "Delete a rule set, and end its visitors' connections",
  example: 'millrace visitor delete shop',
  positionals: [name],
  options: clientOptions,
  run: ({ options, positionals: [name = ''] }, terminal) =>
    withClient(options, terminal, async ({ admin }) => {
      await admin.deleteVisitorRules(name);
      terminal.out(`deleted the rule set ${name}\n`);
      return 'done';
    }),
});
