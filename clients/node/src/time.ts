import { setTimeout } from "node:timers/promises";

/** Node runs a longer timer at once. */
export const TIMER_MS_MAX = 2 ** 31 - 1;

/** Sleeps for at least `ms`, which a timer alone does not promise. An abort throws the signal's reason. */
export async function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  const end = performance.now() + ms;
  for (let left = ms; left > 0; left = end - performance.now()) {
    await setTimeout(Math.min(Math.ceil(left), TIMER_MS_MAX), undefined, { signal }).catch(() => {
      signal?.throwIfAborted();
    });
  }
}

/** An abort throws the signal's reason at once. The work goes on, and `unwanted` gets its result. */
export async function abortable<T>(
  signal: AbortSignal | undefined,
  start: () => Promise<T>,
  unwanted?: (result: T) => Promise<unknown>,
): Promise<T> {
  if (!signal) return start();
  signal.throwIfAborted();
  const work = start();
  await new Promise<void>((resolve) => {
    const stop = () => {
      signal.removeEventListener("abort", stop);
      resolve();
    };
    signal.addEventListener("abort", stop);
    work.then(stop, stop);
  });
  if (signal.aborted) work.then(unwanted).catch(() => undefined); // Nobody is left to tell.
  signal.throwIfAborted();
  return work;
}
