import { failed, ok, type Result } from '@millrace/common/result';
import type { Decoded } from '@millrace/protocol/kafka/field';
import { incrementalAlterConfigs } from '@millrace/protocol/kafka/schema/44-incremental-alter-configs';
import { listOf, storedKey } from '@millrace/protocol/topic-config';
import type { ConfigChange } from '../../../model/config/topic-changes.js';
import { alterResources } from './alter-resource.js';
import { resourceType } from './config-entries.js';
import { apiHandler } from './handler.js';
import { type Outcome, rejected } from './outcome.js';

type Resource = Decoded<typeof incrementalAlterConfigs.request.fields>['resources'][number];

const operation = { set: 0, delete: 1, append: 2, subtract: 3 } as const;
const configOperations: ReadonlySet<number> = new Set(Object.values(operation));

export const incrementalAlterConfigsHandler = apiHandler(incrementalAlterConfigs, function* (context, request, respond) {
  const altered = yield* alterResources(context, request, changeOf);
  return altered.then((responses) => respond({ responses }));
});

function changeOf({ resourceType: type, configs }: Resource): Result<ConfigChange, Outcome> {
  const unknown = configs.find(({ configOperation }) => !configOperations.has(configOperation));
  if (unknown !== undefined) return failed(rejected('INVALID_REQUEST', `Unknown config operation ${unknown.configOperation}.`));
  const empty = configs.find(({ configOperation, value }) => value === null && configOperation !== operation.delete);
  if (empty !== undefined)
    return failed(rejected('INVALID_REQUEST', `Null value not supported for: ${empty.name.slice(0, 250)}`));
  const by = (wanted: number) => configs.filter(({ configOperation }) => configOperation === wanted);
  const lists = (wanted: number) => Object.fromEntries(by(wanted).map(({ name, value }) => [name, listOf(value ?? '')]));
  return ok({
    set: Object.fromEntries(by(operation.set).map(({ name, value }) => [name, value ?? ''])),
    // Deleting an unknown topic config is a no-op. Mirroring tools delete configs that only older brokers know.
    reset: by(operation.delete).flatMap(({ name }) =>
      type === resourceType.topic && storedKey(name) === undefined ? [] : [name],
    ),
    append: lists(operation.append),
    subtract: lists(operation.subtract),
  });
}
