// Prints a topic, or COUNT messages of it in a group. usage: node gaps.mjs LIBRARY ADDRESS TOPIC [GROUP COUNT]
const [library, address, topic, group, count] = process.argv.slice(2);
const { connect } = await import(library);
const client = await connect({ addresses: `tcp://${address}`, connectTimeoutMs: 60000 });
let left = Number(count ?? Infinity);
try {
  const source = await (group ? client.consume(topic, group) : client.read(topic));
  for await (const message of source) {
    console.log(`${message.partition} ${message.sequence} ${message.text}`);
    await message.ack?.();
    if (--left === 0) break;
  }
  if (!group) console.error("positions", Object.values(source.positions).join(" "));
} catch (error) {
  console.error(error.name, error.message);
  process.exitCode = 1;
}
await client.close();
