import { spawn } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { TestNode } from "./test-node.js";

const START_MS_MAX = 60_000;
const LOG_LENGTH_MAX = 16_384;

/** For each node that runs, what removes it if the process exits first. */
const running = new Set<() => void>();
process.once("exit", () => {
  for (const remove of running) remove();
});

/** A real `headroomd --dev`. */
export class DevNode extends TestNode {
  /** @internal */
  constructor(
    address: string,
    readonly close: () => Promise<void>,
  ) {
    super(address);
  }
}

/**
 * Starts a node with `limits`, the text of a limits file or its path, which ends in .yaml, .yml or .json. It rejects if
 * the program is missing or refuses them. The program is by default $HEADROOMD, or else `headroomd` on the PATH.
 */
export async function startNode(limits: string, options: { program?: string } = {}): Promise<DevNode> {
  if (typeof limits !== "string") throw new TypeError("limits is the text of a limits file, or its path");
  const program = options.program ?? (process.env.HEADROOMD || "headroomd");
  const folder = mkdtempSync(join(tmpdir(), "headroom-node-"));
  const isPath = /^.*\.(ya?ml|json)$/.test(limits);
  const [file, data] = [isPath ? limits : join(folder, "limits.yaml"), join(folder, "data")];
  if (!isPath) writeFileSync(file, limits);
  const child = spawn(program, ["--dev", "--rpc", "127.0.0.1:0", "--data", data, "--limits", file], {
    stdio: ["ignore", "ignore", "pipe"],
  });
  const closed = new Promise((resolve) => child.once("close", resolve));
  const removeFolder = () => {
    rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
  };
  const remove = () => {
    child.kill("SIGKILL");
    removeFolder();
  };
  running.add(remove);
  const close = async () => {
    running.delete(remove);
    child.ref();
    child.kill("SIGKILL");
    child.stderr.destroy();
    await closed;
    removeFolder();
  };

  let timer: NodeJS.Timeout | undefined;
  try {
    const address = await new Promise<string>((resolve, reject) => {
      let log = "";
      const fail = (cause: string) => {
        reject(new Error(`${program} ${cause}\n${log}`.trim()));
      };
      createInterface({ input: child.stderr }).on("line", (line) => {
        if (log.length < LOG_LENGTH_MAX) log += `${line}\n`;
        const found = / event=ready .*\brpc=(\S+)/.exec(line);
        if (found) resolve(found[1]);
      });
      child.on("error", ({ message }) => {
        fail(`cannot be run (${message}): install it, set HEADROOMD, or use startFake`);
      });
      child.once("close", fail.bind(null, "has ended before it was ready:"));
      timer = setTimeout(fail, START_MS_MAX, "is not ready after a minute:");
    });
    child.unref();
    if (child.stderr instanceof Socket) child.stderr.unref();
    return new DevNode(address, close);
  } catch (error) {
    await close();
    throw error;
  } finally {
    clearTimeout(timer);
  }
}
