// Prints the offset and the key of each committed record that KafkaJS gets from a topic with one partition, until its
// position is the end of the log:
//
//   node read.js HOST:PORT[,…] TOPIC MAX_BYTES
const { Kafka, logLevel } = require('kafkajs')

async function main(brokers, topic, maxBytes) {
  const kafka = new Kafka({ brokers: brokers.split(','), logLevel: logLevel.NOTHING, connectionTimeout: 30000 })
  const consumer = kafka.consumer({ groupId: `kafkajs-${topic}-${maxBytes}`, maxBytesPerPartition: Number(maxBytes), maxWaitTimeInMs: 100 })
  const ended = new Promise((resolve, reject) => {
    consumer.on(consumer.events.END_BATCH_PROCESS, ({ payload }) => payload.offsetLag === '0' && resolve())
    consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || reject(payload.error))
  })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  await consumer.run({ eachMessage: async ({ message }) => console.log(message.offset, message.key.toString('hex')) })
  await ended
  await consumer.disconnect()
}

main(...process.argv.slice(2)).catch((error) => {
  console.error(error)
  process.exit(1)
})
