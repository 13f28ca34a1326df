import type { Api } from '@millrace/protocol/kafka/api';
import type { Encodable, Fields } from '@millrace/protocol/kafka/field';
import { encodeRequest } from '@millrace/protocol/kafka/frames';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { apiVersions } from '@millrace/protocol/kafka/schema/18-api-versions';
import { saslAuthenticate, saslHandshake } from '@millrace/protocol/kafka/schema/login';
import { expect } from 'vitest';
import { mutated, SeededRandom } from '../../../tools/fuzz/mutations.js';
import { handlers } from '../../../ts/gateway/kafka/apis/index.js';
import { SecuredIdentity } from '../../../ts/gateway/kafka/authentication.js';
import { type ConnectionContext, decodeFrame, dispatch } from '../../../ts/gateway/kafka/dispatch.js';
import { defaultLoginSettings } from '../../support/gateway/settings.js';
import { toWireBytes } from '../../support/kafka/messages.js';
import { ScramClient } from '../../support/scram-client.js';
import { client, LoginFixture, origin, valueIn } from './login-fixture.js';

// Fuzzes all the TypeScript that a Kafka client reaches before its login, with mutations of valid conversations. Whatever the
// frames: nothing throws, each gets one response or closes the connection, only the right secret logs in, no other API is served,
// no secret is logged, and no timer is left.

/** A frame, or a SASL token that is wrapped in a valid SaslAuthenticate request, so that mutations reach the mechanism. */
interface Step {
  readonly bytes: Uint8Array;
  readonly isToken?: boolean;
}

const secret = 'secret';

function frameOf<Request extends Fields>(api: Api<number, Request, Fields>, version: number, request: Encodable<Request>): Step {
  return { bytes: toWireBytes(encodeRequest(api, version, { correlationId: 1, clientId: 'fuzzer' }, request)).slice(4) };
}

const wrapped = (authBytes: Uint8Array) => frameOf(saslAuthenticate, 2, { authBytes });

function seedsOf(token: string): readonly (readonly Step[])[] {
  const scram = new ScramClient('SCRAM-SHA-256', 'alice', secret, 'nonce');
  // The server's nonce is new in every exchange, so this recorded one must never log in.
  const scramTokens = [scram.first, scram.final('r=nonce0,s=AAAA,i=1')];
  const exchanges = {
    PLAIN: [`alice\0alice\0${secret}`],
    'SCRAM-SHA-256': scramTokens,
    'SCRAM-SHA-512': scramTokens,
    OAUTHBEARER: [`n,a=alice,\x01host=a\x01auth=Bearer ${token}\x01\x01`],
  };
  return Object.entries(exchanges).flatMap(([mechanism, texts]) => {
    const tokens = texts.map((text) => new TextEncoder().encode(text));
    const conversation = (version: number, steps: readonly Step[]) => [
      frameOf(apiVersions, 3, { clientSoftwareName: 'a', clientSoftwareVersion: '1' }),
      frameOf(saslHandshake, version, { mechanism }),
      ...steps,
      frameOf(metadata, 9, { topics: [] }),
    ];
    return [
      conversation(
        0,
        tokens.map((bytes) => ({ bytes })),
      ),
      conversation(1, tokens.map(wrapped)),
      conversation(
        1,
        tokens.map((bytes) => ({ bytes, isToken: true })),
      ),
    ];
  });
}

function mutate(steps: readonly Step[], other: readonly Step[], random: SeededRandom): readonly Step[] {
  // The last step of a seed is not part of the login, and the one before it is the most interesting.
  const at = random.below(2) === 0 ? Math.max(0, steps.length - 2) : random.below(steps.length);
  const step = steps[at] ?? random.pick(other);
  if (random.below(6) === 0) return steps.toSpliced(at, random.below(2), random.pick(other)).slice(0, 20);
  return steps.with(at, { ...step, bytes: mutated(step.bytes, random.pick(other).bytes, random) });
}

const preLoginKeys: readonly number[] = [apiVersions.key, saslHandshake.key, saslAuthenticate.key];
const guardedHandlers = new Map(
  Array.from(handlers, ([key, handler]) => [
    key,
    preLoginKeys.includes(key) ? handler : { ...handler, handle: () => expect.fail(`served API ${key}`) },
  ]),
);

/** Runs a conversation up to its login, and describes how it ended. */
async function converse(fixture: LoginFixture, steps: readonly Step[], proofs: readonly string[]): Promise<string> {
  const { authenticator, clock, view } = fixture;
  const transport = { host: client.host, isTls: false, certificate: undefined };
  const events = { onPrincipal: () => undefined, onEnd: () => expect.fail() };
  const identity = new SecuredIdentity(
    'SASL_PLAINTEXT',
    transport,
    { authenticator, settings: defaultLoginSettings, clock },
    events,
  );
  const context = {
    identity,
    operations: { authorizer: { isEnforced: false }, routing: { view } },
  } as unknown as ConnectionContext;
  let outcome: string | undefined;
  identity.open();
  for (const { bytes, isToken } of steps) {
    let responsesCount = 0;
    await new Promise<void>((resolve) => {
      const close = (reason: string) => {
        outcome = reason;
        resolve();
      };
      const reply = ({ sent }: { readonly sent: () => void }) => {
        responsesCount += 1;
        sent();
        resolve();
      };
      const problem = dispatch(context, decodeFrame(guardedHandlers, isToken ? wrapped(bytes).bytes : bytes), reply, close);
      if (problem !== undefined) close(problem);
    });
    expect(responsesCount).toBeLessThanOrEqual(1);
    if (identity.principal !== undefined) {
      expect([identity.principal.name, proofs.some((proof) => Buffer.from(bytes).includes(proof))]).toEqual(['User:alice', true]);
      outcome = 'logged in';
    }
    if (outcome !== undefined) break;
  }
  identity.close();
  expect(clock.timers).toBe(0);
  const written = JSON.stringify([outcome, fixture.logged.splice(0), fixture.audited.splice(0)]);
  expect(proofs.filter((proof) => written.includes(proof))).toEqual([]);
  return (outcome ?? 'waiting').replace(/-?\d+/g, 'N').replace(/(SASL mechanism).*/s, '$1');
}

/** Returns the distinct outcomes. */
export async function fuzzLogins(seed: number, inputsCount: number): Promise<readonly string[]> {
  const fixture = await LoginFixture.withAlice({ failuresPerMinuteMax: 1_000_000 });
  const login = valueIn(await fixture.authenticator.password(client, 'alice', secret));
  const { token } = valueIn(await fixture.authenticator.issueToken(login, origin, {}));
  // The last character of a signature has bits that decoders ignore.
  const proofs = [secret, token.slice(0, -1)];
  const seeds = seedsOf(token);
  const corpus = [...seeds];
  const outcomes = new Set<string>();
  const random = new SeededRandom(seed);
  for (let run = 0; run < inputsCount; run++) {
    const steps = seeds[run] ?? mutate(random.pick(random.below(2) === 0 ? seeds : corpus), random.pick(corpus), random);
    const outcome = await converse(fixture, steps, proofs).catch((cause) => {
      throw new Error(`failed on ${steps.map(({ bytes }) => Buffer.from(bytes).toString('hex')).join(' ')}`, { cause });
    });
    if (!outcomes.has(outcome)) corpus.push(steps);
    outcomes.add(outcome);
  }
  return [...outcomes];
}
