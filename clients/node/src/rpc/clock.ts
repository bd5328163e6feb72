const TICK_MS = 10;

/**
 * The clock of all deadlines. It gains at most `stepMs` in a turn of the event loop, so that the application's own
 * stalls are not taken for a node's silence.
 *
 * Its timer runs only while calls do, and is what keeps the process alive for their answers.
 */
export class LoopClock {
  now = 0;
  #calls = 0;
  #running: Promise<void> | undefined;

  constructor(
    private readonly stepMs: number,
    private readonly onTick: () => void,
  ) {}

  /** Keeps the clock running until `work` ends. */
  async during<T>(work: () => Promise<T>): Promise<T> {
    this.#calls++;
    this.#running ??= this.#run();
    try {
      return await work();
    } finally {
      this.#calls--;
    }
  }

  /** Resolves when no call is under way. */
  async idle(): Promise<void> {
    await this.#running;
  }

  async #run(): Promise<void> {
    let last = performance.now();
    while (this.#calls > 0) {
      // Node runs timers before it reads sockets, and immediates after. So an answer that has arrived beats the tick.
      await new Promise((resolve) => setTimeout(() => setImmediate(resolve), Math.min(TICK_MS, this.stepMs / 2)));
      const now = performance.now();
      this.now += Math.min(now - last, this.stepMs);
      last = now;
      this.onTick();
    }
    this.#running = undefined;
  }
}
