// Makes a copy of the built addon, for x86-64, that counts the iterations of all its loops. It needs no compiler, and so counts
// the machine code that ships.
//
// Every loop has a jump backwards. Each such jump is replaced by a jump to a *stub*, in a new segment of the file. The stub tests
// the same condition, adds to a counter and jumps to the original target. Jumping to a stub takes five bytes, but a short jump
// has only two. So the instructions before it move into the stub too: `cmp %rax,%rcx; jne` has three bytes and two. If they
// cannot move, the jump becomes a breakpoint, from which step-meter.c continues at the stub. That is a thousand times slower.

import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { countersAddress } from './layout.js';

interface Instruction {
  readonly at: number;
  readonly text: string;
  readonly jump: Jump | undefined;
}

interface Jump {
  readonly end: number;
  readonly target: number;
  /** The low four bits of the opcode, unless the jump is unconditional. */
  readonly condition: number | undefined;
}

const opcodes = { breakpoint: 0xcc, jump: 0xe9, shortJump: 0xeb, shortJumpIf: 0x70, escape: 0x0f, jumpIf: 0x80 } as const;
const [jumpSize, pageSize] = [5, 4096];
const segmentTypes = { load: 1, relro: 0x6474e552 } as const;
/** Instructions that depend on their address, or after which the next one is reached in some other way. */
const immovable = /%rip|\b(call|jmp|ret|ud2|int3)\b/;

function bytesOf(value: number, size: 4 | 8): number[] {
  return [...new Uint8Array(BigInt64Array.of(BigInt(value)).buffer, 0, size)];
}

const jumpBytes = (from: number, to: number) => [opcodes.jump, ...bytesOf(to - from - jumpSize, 4)];

/** Adds one to a counter. It keeps the flags, and the 128 bytes below the stack pointer, which a function may use. */
function countBytes(site: number): number[] {
  const address = bytesOf(countersAddress + 4 * site, 8);
  return [
    ...[0x48, 0x8d, 0x64, 0x24, 0x80, 0x50], // lea -128(%rsp),%rsp; push %rax
    ...[0xa1, ...address, 0x8d, 0x40, 0x01, 0xa3, ...address], // mov address,%eax; lea 1(%rax),%eax; mov %eax,address
    ...[0x58, 0x48, 0x8d, 0xa4, 0x24, 0x80, 0, 0, 0], // pop %rax; lea 128(%rsp),%rsp
  ];
}

class Rewriter {
  /** The address of each breakpoint and of its stub. */
  readonly breakpoints: [number, number][] = [];
  readonly #file: Buffer;
  /** The ELF program headers. */
  readonly #segments: readonly Readonly<Record<'header' | 'type' | 'offset' | 'at' | 'fileSize' | 'size', number>>[];
  /** The file's content as it is in memory. */
  readonly #image: Buffer;
  readonly #stubs: number[] = [];

  constructor(file: Buffer) {
    this.#file = file;
    const word = (position: number) => Number(file.readBigUInt64LE(position));
    this.#segments = Array.from({ length: file.readUInt16LE(56) }, (_, index) => {
      const header = word(32) + 56 * index;
      const [offset, at, fileSize, size] = [word(header + 8), word(header + 16), word(header + 32), word(header + 40)];
      return { header, type: file.readUInt32LE(header), offset, at, fileSize, size };
    });
    this.#image = Buffer.alloc(Math.ceil(Math.max(...this.#loaded.map(({ at, size }) => at + size)) / pageSize) * pageSize);
    for (const { offset, at, fileSize } of this.#loaded) file.copy(this.#image, at, offset, offset + fileSize);
  }

  get #loaded() {
    return this.#segments.filter(({ type }) => type === segmentTypes.load);
  }

  /** The stubs follow the other segments. */
  get #stubsEnd(): number {
    return this.#image.length + this.#stubs.length;
  }

  /** Instruments one function, given its disassembly. */
  rewrite(listing: string, addSite: () => number): void {
    const code = Array.from(listing.matchAll(/^ +(\w+):\t(.*)$/gm), ([, address = '', text = '']): Instruction => {
      const at = Number.parseInt(address, 16);
      return { at, text, jump: this.#jumpAt(at) };
    });
    const [start = 0, end = 0] = [code[0]?.at, code.at(-1)?.at];
    const isLoop = ({ at, jump }: Instruction) => jump !== undefined && start <= jump.target && jump.target <= at;
    const targets = new Set(code.flatMap(({ text, jump }) => jump?.target ?? this.#jumpTable(text, start, end)));
    for (let last = code.pop(); last !== undefined; last = code.pop()) {
      if (last.jump === undefined || !isLoop(last)) continue;
      const [moved, next, stub] = [[last], last.jump.end, this.#stubsEnd];
      let { at } = last;
      while (next - at < jumpSize && !targets.has(at) && !immovable.test(code.at(-1)?.text ?? 'ret')) {
        moved.unshift(code.pop() as Instruction);
        at = moved[0]?.at ?? at;
      }
      for (const [index, each] of moved.entries())
        if (each.jump === undefined) this.#stubs.push(...this.#image.subarray(each.at, moved[index + 1]?.at));
        else this.#addJump(each.jump, isLoop(each) ? countBytes(addSite()) : []);
      this.#stubs.push(...jumpBytes(this.#stubsEnd, next));
      if (next - at < jumpSize) this.breakpoints.push([at, stub]);
      this.#image.set(next - at < jumpSize ? [opcodes.breakpoint] : jumpBytes(at, stub), at);
    }
  }

  #jumpAt(at: number): Jump | undefined {
    const [first = 0, second = 0] = [this.#image[at], this.#image[at + 1]];
    const jump = (opcodeSize: number, size: number, condition?: number) => {
      const end = at + opcodeSize + size;
      return { end, target: end + this.#image.readIntLE(at + opcodeSize, size), condition };
    };
    if (first === opcodes.shortJump || first === opcodes.jump) return jump(1, first === opcodes.jump ? 4 : 1);
    if ((first & 0xf0) === opcodes.shortJumpIf) return jump(1, 1, first & 0xf);
    return first === opcodes.escape && (second & 0xf0) === opcodes.jumpIf ? jump(2, 4, second & 0xf) : undefined;
  }

  /** If the instruction may load the address of a `match`'s table, returns the table's targets. They are relative to it. */
  #jumpTable(text: string, start: number, end: number): readonly number[] {
    const table = Number.parseInt(/^lea .*# (\w+)/.exec(text)?.[1] ?? '', 16);
    const targets = [];
    for (let entry = table; entry + 4 <= this.#image.length; entry += 4) {
      const target = table + this.#image.readInt32LE(entry);
      if (target < start || target > end) break;
      targets.push(target);
    }
    return targets;
  }

  /** `before` runs only if the jump is taken. The lowest bit of a condition negates it. */
  #addJump({ condition, target }: Jump, before: readonly number[]): void {
    if (condition !== undefined) this.#stubs.push(opcodes.shortJumpIf | (condition ^ 1), before.length + jumpSize);
    this.#stubs.push(...before);
    this.#stubs.push(...jumpBytes(this.#stubsEnd, target));
  }

  /** The new file. The stubs take the header of the RELRO segment, which only makes some data read-only. */
  finish(): Buffer {
    const file = Buffer.concat([this.#file], Math.ceil(this.#file.length / pageSize) * pageSize);
    for (const { offset, at, fileSize } of this.#loaded) this.#image.copy(file, offset, at, at + fileSize);
    const spare = this.#segments.find(({ type }) => type === segmentTypes.relro);
    if (spare === undefined) throw new Error('the addon has no RELRO segment: link it with -z relro');
    const [readAndExecute, at, size] = [5, this.#image.length, this.#stubs.length];
    const words = [file.length, at, at, size, size, pageSize].flatMap((word) => bytesOf(word, 8));
    file.set([...bytesOf(segmentTypes.load, 4), ...bytesOf(readAndExecute, 4), ...words], spare.header);
    return Buffer.concat([file, Buffer.from(this.#stubs)]);
  }
}

/** Returns the new addon, and its table of breakpoints. `addSite` numbers the counters. */
export function instrumentAddon(path: string, addSite: (name: string) => number) {
  const options = ['--disassemble', '--demangle', '--no-show-raw-insn', path];
  const rewriter = new Rewriter(readFileSync(path));
  for (const listing of execFileSync('objdump', options, { encoding: 'latin1', maxBuffer: 2 ** 29 }).split('\n\n')) {
    // Only Rust's functions have `::` in their names. The assembly of a library may have data among its code.
    const name = /^\w+ <(.*::.*)>:\n/.exec(listing)?.[1]?.replaceAll('millrace_native::', '');
    if (name !== undefined) rewriter.rewrite(listing, () => addSite(name));
  }
  const breakpoints = Uint32Array.from(rewriter.breakpoints.sort(([one], [other]) => one - other).flat());
  return { addon: rewriter.finish(), breakpoints };
}
