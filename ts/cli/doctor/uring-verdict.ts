import type { Facts } from './facts.js';
import { type Row, row } from './row.js';

const check = 'io_uring';
const fallbackNotice = 'the node falls back to a thread pool, which is slower';

export function uringRow(facts: Facts): Row {
  const { uring } = facts;
  if (uring.error !== '')
    return row(check, `not usable: ${uring.error}`, 'warn', `${fallbackNotice}; ${explainUnavailable(facts)}`);
  const flags = [uring.hasSingleIssuer ? 'SINGLE_ISSUER' : '', uring.hasDeferTaskrun ? 'DEFER_TASKRUN' : ''].filter(
    (flag) => flag !== '',
  );
  if (flags.length === 2) return row(check, `usable with ${flags.join(', ')}`);
  return row(
    check,
    `usable${flags.map((flag) => ` with ${flag}`).join('')}`,
    'warn',
    'upgrade to Linux 6.1 or newer for both SINGLE_ISSUER and DEFER_TASKRUN',
  );
}

// Explains why io_uring is unavailable, checking the most specific causes first. A seccomp filter rejects the system call
// before the kernel enters it.
function explainUnavailable({ uringDisabled, seccompMode, kernel }: Facts): string {
  if (uringDisabled === 2) return 'kernel.io_uring_disabled is 2; run sysctl -w kernel.io_uring_disabled=0';
  if (uringDisabled === 1)
    return 'kernel.io_uring_disabled is 1; set it to 0, or add this user to the group in kernel.io_uring_group';
  if (seccompMode === 2)
    return 'a seccomp filter is active (usually a container profile); allow io_uring_setup, io_uring_enter and io_uring_register';
  return `kernel ${kernel} may have been built without CONFIG_IO_URING`;
}
