import { type Client, GroupError, MillraceError } from '@millrace/client';
import { suggestion } from '@millrace/common/nearest';

/** Runs a request, and adds the closest group id to a group-id-not-found error. */
export async function withGroupSuggestion<T>(client: Client, groupId: string, request: () => Promise<T>): Promise<T> {
  try {
    return await request();
  } catch (error) {
    if (!(error instanceof MillraceError) || error.code !== 'group-id-not-found') throw error;
    const others = (await client.admin.listGroups().catch(() => [])).map((group) => group.groupId);
    const near = suggestion(groupId, others);
    throw new GroupError('group-id-not-found', `group '${groupId}' does not exist${near || '; see millrace group list'}`);
  }
}
