// client.js LIBRARY HOST PORT TOKEN PROTOCOL KEY: ioredis or node-redis spends a bucket of two, and deletes it.
const [library, host, port, password, protocol, key] = process.argv.slice(2);

async function connect() {
  if (library === "ioredis") {
    const Redis = require("ioredis");
    const client = new Redis({ host, port: Number(port), tls: {}, password, db: 1, protocol: Number(protocol) });
    return { client, send: (command) => client.call(...command) };
  }
  const options = { socket: { host, port: Number(port), tls: true }, password, database: 1, RESP: Number(protocol) };
  const client = await require("redis").createClient(options).connect();
  return { client, send: (command) => client.sendCommand(command) };
}

async function main() {
  const { client, send } = await connect();
  const replies = await Promise.all([1, 2, 3].map(() => send(["CL.THROTTLE", key, "1", "1", "3600"])));
  console.log(JSON.stringify([replies.map((reply) => reply.slice(0, 3)), await client.del(key)]));
  await client.quit();
}

main();
