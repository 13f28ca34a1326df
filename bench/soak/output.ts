/** One lost batch causes a violation per record and reader, so only this many are printed between two other lines. */
const burstMax = 20;

/** Prints lines with the time in UTC, for comparison with the nodes' logs. */
export class Output {
  violationsCount = 0;
  #burstCount = 0;

  readonly print = (text: string): void => {
    this.#burstCount = 0;
    printLine(text);
  };

  readonly note = (text: string): void => printLine(`recovering: ${text}`);

  readonly violation = (text: string): void => {
    this.violationsCount += 1;
    if (this.#burstCount++ < burstMax) printLine(`VIOLATION: ${text}`);
  };
}

function printLine(text: string): void {
  console.log(`${new Date().toISOString().slice(11, 19)} ${text}`);
}
