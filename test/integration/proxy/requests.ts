import { errorNameOf } from '@millrace/protocol/proto/enums';
import type { ServerMessage, StartAt } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import type { Client } from '../../support/gateway/client.js';
import { batchOf } from '../../support/gateway/test-gateway.js';

/** Produces one record to topic `t`. Returns its offset or the name of the error. */
export async function write(client: Client, value: string, partition = 0): Promise<number | string> {
  const result = await client.produce('t', batchOf([value]), partition);
  return result?.error ? (errorNameOf(result.error.code) ?? 'unknown') : (result?.baseOffset ?? 'no result');
}

export async function writeAll(client: Client, values: readonly string[]): Promise<readonly (number | string)[]> {
  return Promise.all(values.map((value) => write(client, value)));
}

export function subscribe(client: Client, start: Draft<StartAt>, credit = 1 << 24): Promise<ServerMessage> {
  return client.request({ subscribe: { subscriptionId: 1, topic: 't', start, credit } });
}

/** Resolves once the gateway has started everything that the client sent before. */
export async function roundTrip(client: Client): Promise<void> {
  await client.request({ ping: {} });
}

export function errorIn(message: ServerMessage): string | undefined {
  return message.body === 'error' ? errorNameOf(message.error.code) : undefined;
}
