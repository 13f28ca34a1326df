import type { GroupCoordinator } from './group-ports.js';
import type { GroupRejection, ListedGroup, ListRequest } from './group-requests.js';
import { ok, type Result } from './result.js';

type ListResult = Result<readonly ListedGroup[], GroupRejection>;

/**
 * Lists the groups of all coordinators. Fails with the first error, because a partial list would look as if groups had been
 * deleted. Never calls `done` synchronously.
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
      if (all.ok) all = listed.ok ? ok([...all.value, ...listed.value]) : listed;
      pendingCount -= 1;
      if (pendingCount === 0) done(all);
    });
  }
}
