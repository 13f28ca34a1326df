import { createPartitions } from '@millrace/protocol/kafka/schema/37-create-partitions';
import { actions } from '@millrace/protocol/security/actions';
import { auditedCommands } from '../../authorization/audited-commands.js';
import { mapBoundedAsync } from '../../operations/map-bounded.js';
import { distinct } from './distinct.js';
import { apiHandler } from './handler.js';
import { outcomeOf, rejected, succeeded } from './outcome.js';

export const createPartitionsHandler = apiHandler(
  createPartitions,
  function* ({ operations, access }, { topics, validateOnly }, respond) {
    const { items: distinctTopics, duplicates } = yield* distinct(topics, ({ name }) => name);
    const grown = mapBoundedAsync(distinctTopics, async ({ name, count, assignments }) => {
      if (duplicates.has(name)) return { name, ...rejected('INVALID_REQUEST', 'Duplicate topic name.') };
      const denial = access.check(actions.addPartitions(name));
      if (denial !== undefined) return { name, ...outcomeOf(denial) };
      const replicas = assignments?.map(({ brokerIds }) => brokerIds);
      const result = await auditedCommands(operations.commands, access).addPartitions(name, count, validateOnly, replicas);
      return { name, ...(result.ok ? succeeded : outcomeOf(result.error)) };
    });
    return grown.then((results) => respond({ results }));
  },
);
