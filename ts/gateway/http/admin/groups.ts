// Groups and transactions.

import { failed, ok } from '@millrace/common/result';
import {
  toAbort,
  visibleGroup,
  visibleGroups,
  visibleTransaction,
  visibleTransactions,
  withoutTopicNames,
} from '../../authorization/web-rules.js';
import { alterGroupConfigs, deleteGroup, describeGroup, groupConfigsOf, listGroups } from '../../operations/group-admin.js';
import { resetOffsets } from '../../operations/group-reset.js';
import { abortTransaction, describeTransaction, listTransactions } from '../../operations/transaction-admin.js';
import { type AdminHandlers, mapped, toConfigChange } from './handler.js';

export const groupHandlers = {
  async listGroups(_, { operations, access }) {
    const result = await visibleGroups(access, () => listGroups(operations));
    return mapped(result, (groups) => ({ groups }));
  },
  async describeGroup({ group }, { operations, access }) {
    const result = await describeGroup(operations, group);
    return result.ok ? ok(visibleGroup(access, result.value)) : failed(withoutTopicNames(access, result.error));
  },
  deleteGroup: ({ group }, { operations, access }) => mapped(deleteGroup(operations, access, group), () => ({ groupId: group })),
  resetGroupOffsets: ({ group, ...reset }, { operations, access }) =>
    mapped(resetOffsets(operations, access, group, reset), (changes) => ({ changes })),
  describeGroupConfigs: ({ group }, { operations }) => ok({ configs: groupConfigsOf(operations, group) }),
  alterGroupConfigs: ({ group, validateOnly = false, ...configs }, { operations, access }) =>
    mapped(alterGroupConfigs(operations, access, group, toConfigChange(configs), validateOnly), () => ({ groupId: group })),

  async listTransactions({ idle = false }, { operations, access }) {
    const result = await visibleTransactions(access, () => listTransactions(operations, idle));
    return mapped(result, (transactions) => ({ transactions }));
  },
  describeTransaction: ({ id }, { operations, access }) =>
    mapped(describeTransaction(operations, id), (transaction) => visibleTransaction(access, transaction)),
  abortTransaction(request, { operations, access }) {
    const target = 'transactionalId' in request ? request.transactionalId : request;
    const denial = access.check(toAbort(target));
    if (denial !== undefined) return failed(denial);
    return mapped(abortTransaction(operations, access, target), (isAborted) => ({ isAborted }));
  },
} satisfies Partial<AdminHandlers>;
