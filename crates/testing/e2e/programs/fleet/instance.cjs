// Service instances that use Node's etcd3, and leave all recovery to it. See ../go/fleet/driver.go for the protocol.
const { readFileSync } = require("node:fs");
const { isIP } = require("node:net");
const process = require("node:process");
const { createInterface } = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const tls = require("node:tls");
const { circuitBreaker, ConsecutiveBreaker, handleWhen, noop } = require("cockatiel");
const { Etcd3, EtcdLockFailedError, isRecoverableError } = require("etcd3");

const TTL = Number(process.env.FLEET_TTL);
const IS_TUNED = process.env.FLEET_TUNED === "true";

// The members have no host names. gRPC sends their address as the TLS server name, which Node.js refuses, and etcd3's
// login ignores the option that overrides it. Without a server name, Node.js verifies the address.
const { connect } = tls;
tls.connect = (options, listener) => connect(isIP(options.servername) ? { ...options, servername: "" } : options, listener);

/**
 * Returns the settings that docs/apps/clients.md#keep-leases-through-failures recommends.
 * @param {string[]} hosts
 * @returns {Partial<import("etcd3").IOptions>}
 */
function tuning(hosts) {
  const breaker = () =>
    circuitBreaker(handleWhen(isRecoverableError), { halfOpenAfter: 5000, breaker: new ConsecutiveBreaker(1) });
  return {
    grpcOptions: { "grpc.keepalive_time_ms": 10000, "grpc.keepalive_timeout_ms": 5000 },
    defaultCallOptions: (call) => (call.isStream ? {} : { deadline: Date.now() + 5000 }),
    faultHandling: { host: hosts.length > 1 ? breaker : () => noop },
  };
}

/** @type {(name: string, activity: string) => (error: Error) => void} */
const logger = (name, activity) => (error) => console.error(new Date(), name, `${activity}: ${error.message}`);

/**
 * Polls, because this library's lock doesn't wait. It also has its own lease, and never reports a loss.
 * @param {Etcd3} client
 * @param {string} name
 * @param {string} key
 */
async function acquire(client, name, key) {
  for (;;) {
    const lock = client.lock(key).ttl(TTL);
    try {
      await lock.acquire();
      console.log(name, "locked");
      return;
    } catch (error) {
      if (!(error instanceof EtcdLockFailedError)) {
        logger(name, key)(error);
        await lock.release().catch(logger(name, key));
      }
    }
    await sleep(3000);
  }
}

/** @param {string} line */
async function start(line) {
  const [name, username, endpoints, lock] = line.split(" ");
  const hosts = endpoints.split(",");
  const client = new Etcd3({
    hosts,
    credentials: { rootCertificate: readFileSync(process.env.FLEET_CA) },
    auth: { username, password: `password of ${username}` },
    ...(IS_TUNED ? tuning(hosts) : {}),
  });
  if (IS_TUNED) {
    // The library replaces a rejected token only for a unary call.
    setInterval(() => client.get(name).string().catch(logger(name, "read")), 5000);
  }
  const lease = client.lease(TTL);
  lease.on("lost", () => console.log(name, "lost"));
  lease.on("keepaliveFailed", logger(name, "renewal"));
  await lease.put(name).value("up");
  for (const key of ["/busy", "/quiet"]) {
    const watcher = await client.watch().key(key).create();
    watcher.on("put", (kv) => console.log(name, "event", kv.mod_revision));
    watcher.on("disconnected", logger(name, key));
    watcher.on("error", logger(name, key));
  }
  if (lock !== "-") {
    acquire(client, name, lock);
  }
  console.log(name, "ready");
}

async function main() {
  for await (const line of createInterface({ input: process.stdin })) {
    await start(line);
  }
}

main();
