import type { Acl } from '@millrace/protocol/security/acl';
import type { UserDescription } from '@millrace/protocol/security/credentials';
import type { QuotaEntity, QuotaEntry } from '@millrace/protocol/security/quotas';
import { jsonOf, poll, request } from './http.js';

const users = '/api/v1/users';
const acls = '/api/v1/acls';
const quotas = '/api/v1/quotas';

export const listUsers = async () => (await jsonOf<{ users: readonly UserDescription[] }>(await poll(users))).users;

export const createUser = (name: string, password: string) =>
  request(users, { method: 'POST', json: { name, password } }).then(jsonOf);

export const deleteUser = (name: string) => request(`${users}/${encodeURIComponent(name)}`, { method: 'DELETE' }).then(jsonOf);

export const listAcls = async () => (await jsonOf<{ acls: readonly Acl[] }>(await poll(acls))).acls;

export const createAcl = (acl: Acl) => request(acls, { method: 'POST', json: { acls: [acl] } }).then(jsonOf);

export const deleteAcl = (acl: Acl) => request(`${acls}?${new URLSearchParams({ ...acl })}`, { method: 'DELETE' }).then(jsonOf);

export const listQuotas = async () => (await jsonOf<{ quotas: readonly QuotaEntry[] }>(await poll(quotas))).quotas;

/** The value `null` removes the quota. */
export async function setQuota(entity: QuotaEntity, name: string, value: number | null): Promise<void> {
  const response = await request(quotas, { method: 'PATCH', json: { entity, values: { [name]: value } } });
  // Only an error has a body.
  if (!response.ok) await jsonOf(response);
}
