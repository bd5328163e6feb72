/** Keeps a response from being sent until it is known whether another takes its place. */

import type { ServerResponse } from "node:http";

const OUTPUTS = ["writeHead", "flushHeaders", "write", "end"] as const;
type Output = (typeof OUTPUTS)[number];
type Outputs = Record<Output, (...parameters: unknown[]) => unknown>;

/**
 * Calls `decide` at the response's first output. If that returns a promise, all output waits for it. It may resolve to
 * another body, which is then sent in place of all that the application writes.
 */
export function holdOutput(response: ServerResponse, decide: () => Promise<Buffer | undefined> | undefined): void {
  const outputs = response as unknown as Outputs;
  const originals = Object.fromEntries(OUTPUTS.map((name) => [name, outputs[name].bind(response)])) as Outputs;
  const held: [Output, unknown[]][] = [];
  let state: "new" | "held" | "open" | "replaced" = "new";

  const release = (body: Buffer | undefined) => {
    state = "open";
    if (body) {
      originals.end(body);
      state = "replaced";
      return;
    }
    for (const [name, parameters] of held.splice(0)) {
      // Middleware that compresses writes the head again for as long as it seems unsent.
      if (name !== "writeHead" || !response.headersSent) originals[name](...parameters);
    }
    if (!response.writableEnded && !response.writableNeedDrain) response.emit("drain");
  };

  for (const name of OUTPUTS) {
    outputs[name] = (...parameters) => {
      if (state === "new") {
        const decided = decide();
        state = decided ? "held" : "open";
        decided?.then(release).catch(() => response.destroy());
      }
      // Earlier middleware, as for sessions, may write the head of the other body later.
      const isHeadDue = state === "replaced" && name === "writeHead" && !response.headersSent;
      if (state === "open" || isHeadDue) return originals[name](...parameters);
      if (state === "held") held.push([name, parameters]);
      return name === "write" ? false : response;
    };
  }
}
