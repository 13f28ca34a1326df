import { ok, type Result } from '@millrace/common/result';
import type { GroupCoordinator } from './group-ports.js';
import type { GroupRejection, ListedGroup, ListRequest } from './group-requests.js';

type ListResult = Result<readonly ListedGroup[], GroupRejection>;

/**
 * Lists the groups of all coordinators. Fails with the first error, because a partial list would look as if groups had been
 * deleted. A coordinator that resigns meanwhile is no error, because its groups now belong to another node. Never calls
 * `done` synchronously.
 */
export function listGroups(
  coordinators: readonly Pick<GroupCoordinator, 'list'>[],
  request: ListRequest,
  done: (listed: ListResult) => void,
): void {
  let pendingCount = coordinators.length;
  let all: ListResult = ok([]);
  if (pendingCount === 0) queueMicrotask(() => done(all));
  for (const coordinator of coordinators) {
    coordinator.list(request, (listed) => {
      const hasResigned = !listed.ok && listed.error.error === 'not-coordinator';
      if (all.ok && !hasResigned) all = listed.ok ? ok([...all.value, ...listed.value]) : listed;
      pendingCount -= 1;
      if (pendingCount === 0) done(all);
    });
  }
}
