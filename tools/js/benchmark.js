// Measures pipelined publishing of 1 KiB messages with `mortarmq produce` and with this client, in turns against one broker.
// usage: node benchmark.js HOST:PORT [PATH_OF_MORTARMQ]
import { connect } from "./mortarmq.js";

const COUNT = 100000;
const ROUNDS = 3;
const CONCURRENCY = 1024; // the window of one partition
const VALUE = "x".repeat(1024);

// The names are computed because the type checker runs without Node's declarations.
const [process, childProcess, fs, os] = await Promise.all(["process", "child_process", "fs", "os"].map((name) => import(`node:${name}`)));
const [address, cli = "mortarmq"] = process.argv.slice(2);
if (!address || address.startsWith("-")) {
  console.error("usage: node benchmark.js HOST:PORT [PATH_OF_MORTARMQ]");
  process.exit(2);
}

const topic = `benchmark-${Date.now()}`;
const admin = await connect(`tcp://${address}`);
const directory = fs.mkdtempSync(`${os.tmpdir()}/mortarmq-`);

function withCli() {
  const lines = fs.openSync(`${directory}/lines`);
  childProcess.execFileSync(cli, ["--addr", address, "produce", topic], { stdio: [lines, "pipe", "pipe"] });
  fs.closeSync(lines);
}

async function withClient() {
  const client = await connect(`tcp://${address}`);
  let left = COUNT;
  await Promise.all(Array.from({ length: CONCURRENCY }, async () => {
    while (left-- > 0) await client.publish(topic, VALUE);
  })).finally(() => client.close());
}

/** @param {() => unknown} publishAll */
async function measure(publishAll) {
  const before = await admin.publish(topic, "");
  const start = performance.now();
  await publishAll();
  const rate = (1000 * COUNT) / (performance.now() - start);
  if ((await admin.publish(topic, "")).sequence !== before.sequence + COUNT + 1) throw new Error("not every message was stored");
  return rate;
}

/** @param {number[]} values */
const median = (values) => values.sort((a, b) => a - b)[values.length >> 1];

try {
  fs.writeFileSync(`${directory}/lines`, `${VALUE}\n`.repeat(COUNT));
  await admin.createTopic(topic, 1);
  /** @type {number[][]} */
  const rounds = [];
  while (rounds.length < ROUNDS) rounds.push([await measure(withCli), await measure(withClient)]);
  const [cliRate, clientRate] = [0, 1].map((column) => Math.round(median(rounds.map((round) => round[column]))));
  const ratios = rounds.map(([ofCli, ofClient]) => ofClient / ofCli);
  const [ratio, low, high] = [median(ratios), Math.min(...ratios), Math.max(...ratios)].map((each) => each.toFixed(2));
  console.log(`mortarmq produce ${cliRate} messages/s, this client ${clientRate} messages/s, ratio ${ratio} (${low}-${high})`);
  console.log(`load average ${os.loadavg()[0].toFixed(1)} on ${os.cpus().length} CPUs`);
} finally {
  fs.rmSync(directory, { recursive: true });
  await admin.deleteTopic(topic);
  await admin.close();
}
