import { invalidSchema } from '../errors.js';
import type { Budget } from '../limits.js';
import type { Declaration, Enum, Field, File, Message, Method } from './descriptor.js';

/** Each kind's options are a message called google.protobuf.<kind>Options. */
type Node =
  | { readonly kind: 'Message'; readonly node: Message }
  | { readonly kind: 'Enum'; readonly node: Enum }
  | { readonly kind: 'Field'; readonly node: Field }
  | { readonly kind: 'Method'; readonly node: Method }
  | { readonly kind: 'Oneof' | 'EnumValue' | 'Service'; readonly node: Declaration };

export type Declared = Node & { readonly scope: string; readonly fullName: string; readonly file: File };

export function checkIdentifier(name: string | undefined): void {
  if (!/^[A-Za-z_]\w*$/.test(name ?? '')) throw invalidSchema(`"${name ?? ''}" is not a valid name`);
}

/** Protobuf's libraries refuse to decode descriptors that are nested much deeper. */
const depthMax = 64;

/** Lists everything that has a name in the file. */
export function declarationsOf(file: File, budget: Budget): Declared[] {
  const all: Declared[] = [];

  function add(node: Node, scope: string): string {
    checkIdentifier(node.node.name);
    budget.spend(10);
    const fullName = budget.qualify(scope, node.node.name);
    all.push({ scope, fullName, file, ...node });
    return fullName;
  }

  function addTypes(messages: readonly Message[], { enumType, extension }: File | Message, scope: string, depth: number): void {
    if (depth > depthMax) throw invalidSchema(`its messages are nested more than ${depthMax} levels deep; flatten them`);
    for (const message of messages) {
      const inner = add({ kind: 'Message', node: message }, scope);
      for (const node of message.field) add({ kind: 'Field', node }, inner);
      for (const node of message.oneofDecl) add({ kind: 'Oneof', node }, inner);
      addTypes(message.nestedType, message, inner, depth + 1);
    }
    for (const declared of enumType) {
      const inner = add({ kind: 'Enum', node: declared }, scope);
      for (const node of declared.value) add({ kind: 'EnumValue', node }, inner);
    }
    for (const node of extension) add({ kind: 'Field', node }, scope);
  }

  const scope = budget.qualify('', file.package ?? '');
  if (scope !== '') for (const part of scope.split('.')) checkIdentifier(part);
  addTypes(file.messageType, file, scope, 0);
  for (const service of file.service) {
    const inner = add({ kind: 'Service', node: service }, scope);
    for (const node of service.method) add({ kind: 'Method', node }, inner);
  }
  return all;
}
