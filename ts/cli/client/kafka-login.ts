// The command-line options with which `millrace mirror create` and `millrace load --kafka` log in to a Kafka cluster, and their
// conversion to SASL settings. The commands declare the options for the user and the password themselves.
//
// Each command puts its own prefix before the names: with the prefix `from`, `oauth-url` becomes `--from-oauth-url`.

import { type SourceLogin, sourceMechanisms } from '@millrace/protocol/admin/mirror';
import { loginProblem } from '../../kafka-client/sasl.js';
import type { OptionValues } from '../options.js';
import { UsageError } from '../usage-error.js';
import { parseRecord } from './pairs.js';

const options = {
  mechanism: {
    kind: 'choice',
    choices: sourceMechanisms,
    help: 'SASL mechanism (default: SCRAM-SHA-256, or what the next options imply)',
  },
  'oauth-url': {
    kind: 'text',
    value: 'URL',
    help: 'log in with tokens from this endpoint; the user and password are the client ID and secret',
  },
  'oauth-scope': { kind: 'text', value: 'SCOPE', help: 'the scope of those tokens' },
  'oauth-extension': {
    kind: 'list',
    value: 'k=v',
    help: "a SASL extension to send with them, such as Confluent Cloud's logicalCluster",
  },
  'aws-region': {
    kind: 'text',
    value: 'REGION',
    help: 'log in to Amazon MSK with IAM, with the AWS credentials of the process that connects',
  },
} as const;

type Prefixed<Prefix extends string> = { readonly [Name in keyof typeof options as `${Prefix}-${Name}`]: (typeof options)[Name] };

export const kafkaLoginOptions = <Prefix extends string>(prefix: Prefix) =>
  Object.fromEntries(Object.entries(options).map(([name, spec]) => [`${prefix}-${name}`, spec])) as Prefixed<Prefix>;

/**
 * Builds the SASL settings from `given`, the parsed values of `kafkaLoginOptions(prefix)`. Returns undefined if there is no user,
 * token URL or AWS region, which means that the client does not log in.
 */
export function kafkaLoginOf(
  prefix: string,
  given: Readonly<Record<string, unknown>>,
  user: { readonly username: string; readonly password: string } | undefined,
  usesTls: boolean,
): SourceLogin | undefined {
  const values = Object.fromEntries(Object.keys(options).map((name) => [name, given[`${prefix}-${name}`]])) as OptionValues<
    typeof options
  >;
  const { 'oauth-url': tokenUrl, 'oauth-scope': scope, 'aws-region': region } = values;
  const implied = region === undefined ? tokenUrl && 'OAUTHBEARER' : 'AWS_MSK_IAM';
  if (user === undefined && !implied) return undefined;
  const extensions = parseRecord(`${prefix}-oauth-extension`, values['oauth-extension']);
  const mechanism = values.mechanism ?? (implied || 'SCRAM-SHA-256');
  const login = { ...user, mechanism, tokenUrl, scope, region, ...(tokenUrl && { extensions }) } as const;
  const problem = loginProblem(login, usesTls);
  if (problem !== undefined) throw new UsageError(problem);
  return login;
}
