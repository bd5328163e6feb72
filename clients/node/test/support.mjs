// Real nodes for the tests. HEADROOMD names the program.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import http from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";

/** On a loaded machine, a slow node must not count as an outage. */
export const PATIENT = { timeoutMs: 30_000, fail: "throw" };
export const SILENT_LOGGER = { warn() {} };

/** A standalone node with these limits, on a free port of loopback. */
export async function startNode(limits) {
  const folder = await mkdtemp(join(tmpdir(), "headroom-node-"));
  await writeFile(join(folder, "limits.yaml"), limits);
  const options = ["--dev", "--rpc", "127.0.0.1:0", "--data", "data", "--limits", "limits.yaml"];
  const child = spawn(process.env.HEADROOMD ?? "headroomd", options, { cwd: folder });
  const exited = once(child, "exit");
  const address = await new Promise((resolve, reject) => {
    let log = "";
    for (const input of [child.stdout, child.stderr]) {
      createInterface({ input }).on("line", (line) => {
        log += `${line}\n`;
        const found = /^headroomd: rpc ([\d.:]+)/.exec(line);
        if (found) resolve(found[1]);
      });
    }
    exited.then(() => reject(new Error(`the node has not started:\n${log}`)), reject);
  });
  async function stop() {
    child.kill("SIGKILL");
    await exited;
    await rm(folder, { recursive: true, force: true });
  }
  return { address, port: Number(address.split(":")[1]), stop };
}

export async function until(condition) {
  const deadline = Date.now() + 30_000;
  while (!(await condition())) {
    if (Date.now() > deadline) throw new Error(`never true: ${condition}`);
    await setTimeout(10);
  }
}

/** Listens on loopback until the test ends, and returns the port. */
export async function listen(t, server) {
  const sockets = new Set();
  server.on("connection", (socket) => sockets.add(socket.on("error", () => {})));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return server.address().port;
}

/** Sends the path as it is written, which fetch does not. */
export async function get(port, path, headers = {}) {
  const [response] = await once(http.get({ host: "127.0.0.1", port, path, headers, agent: false }), "response");
  await once(response.resume(), "end");
  return response;
}

export async function statuses(port, paths, headers) {
  const found = [];
  for (const path of paths) found.push((await get(port, path, headers)).statusCode);
  return found;
}
