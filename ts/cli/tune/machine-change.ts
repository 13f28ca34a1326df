import type { HardwareProfile } from '../../model/config/hardware-profile.js';
import { availableResources, type Resources } from '../../native/resources.js';
import { sizeText } from '../client/columns.js';

/** Relative tolerance for the memory size, because kernels reserve slightly different amounts. */
const memoryTolerance = 0.1;

/**
 * Describes how this machine differs from the one that a profile was measured on. Returns undefined if it does not differ,
 * or the profile does not record a machine.
 */
export function machineChange({ measured }: HardwareProfile, now = availableResources()): string | undefined {
  const previous = { ...now, ...parseMachine(measured) };
  const isSame = previous.coresCount === now.coresCount && Math.abs(previous.memorySize / now.memorySize - 1) < memoryTolerance;
  return isSame ? undefined : `${machineText(previous)} then, ${machineText(now)} now`;
}

/**
 * Reads the machine description that `millrace tune` writes. It may have been edited by hand and nothing else depends on
 * it, so malformed fields are ignored.
 */
function parseMachine(measured: HardwareProfile['measured']): Partial<Resources> {
  const { coresCount, memorySize } = measured ?? {};
  return { ...(typeof coresCount === 'number' && { coresCount }), ...(typeof memorySize === 'number' && { memorySize }) };
}

function machineText({ coresCount, memorySize }: Resources): string {
  return `${coresCount} ${coresCount === 1 ? 'core' : 'cores'} and ${sizeText(memorySize)} of memory`;
}
