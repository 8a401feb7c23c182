// The driver for kafkajs. README.md describes its interface.
const { once } = require("node:events");
const { createInterface } = require("node:readline");
const { Kafka } = require("kafkajs");

// kafkajs logs to the console, and standard output belongs to the results.
console.log = console.info = console.error;

const [mode, bootstrap, topic, groupId] = process.argv.slice(2);
const { SASL_MECHANISM: mechanism, SASL_USER: username, SASL_PASSWORD: password } = process.env;
const kafka = new Kafka({ brokers: bootstrap.split(","), sasl: mechanism && { mechanism, username, password } });

// kafkajs does not batch, so each call sends the lines that arrived during the previous one. They have one key, because
// the result has only the first offset for each partition.
async function produce() {
  const producer = kafka.producer();
  await producer.connect();
  const waiting = [];
  let sending = Promise.resolve();
  async function sendWaiting() {
    const values = waiting.splice(0);
    if (values.length === 0) return;
    try {
      const [{ partition, baseOffset }] = await producer.send({ topic, messages: values.map((value) => ({ key: values[0], value })) });
      values.forEach((value, index) => process.stdout.write(`ack ${partition} ${Number(baseOffset) + index} ${value}\n`));
    } catch (error) {
      console.error(`${values}: ${error}`);
    }
  }
  for await (const line of createInterface({ input: process.stdin })) {
    waiting.push(line);
    sending = sending.then(sendWaiting);
  }
  await sending;
  await producer.disconnect();
}

async function consume() {
  const ended = once(process.stdin.resume(), "end");
  const consumer = kafka.consumer({ groupId });
  await consumer.connect();
  await consumer.subscribe({ topics: [topic], fromBeginning: true });
  await consumer.run({
    eachMessage: async ({ partition, message }) => {
      process.stdout.write(`record ${partition} ${message.offset} ${message.value}\n`);
    },
  });
  await ended;
  await consumer.disconnect();
}

// After a failover, kafkajs can leave a connection open that would keep the process alive.
({ produce, consume })[mode]().then(() => process.exit());
