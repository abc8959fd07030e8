// Registers two versions of a schema of each format, with a reference, writes a record with each, and prints all records of the
// topics PREFIX-avro, PREFIX-protobuf and PREFIX-json as the registry's client decodes them:
//
//   node schemas.js HOST:PORT[,…] REGISTRY_URL PREFIX
const { Kafka, Partitioners, logLevel } = require('kafkajs')
const { SchemaRegistry } = require('@kafkajs/confluent-schema-registry')

const avro = (name, fields) => JSON.stringify({ type: 'record', namespace: 'js', name, fields })
const closed = (id, properties) => JSON.stringify({ $id: `https://example.com/${id}`, type: 'object', properties, additionalProperties: false })
const price = { $ref: 'https://example.com/money' }

// For each format: the name of the reference, its schema, two versions, and an incompatible one.
const FORMATS = {
  AVRO: [
    'js.Money',
    avro('Money', [{ name: 'cents', type: 'int' }]),
    avro('Order', [{ name: 'price', type: 'js.Money' }]),
    avro('Order', [{ name: 'price', type: 'js.Money' }, { name: 'note', type: 'string', default: '' }]),
    avro('Order', [{ name: 'price', type: 'string' }]),
  ],
  PROTOBUF: [
    'money.proto',
    'syntax = "proto3"; package js; message Money { int32 cents = 1; }',
    'syntax = "proto3"; package js; import "money.proto"; message Order { Money price = 1; }',
    'syntax = "proto3"; package js; import "money.proto"; message Order { Money price = 1; string note = 2; }',
    'syntax = "proto3"; package js; import "money.proto"; message Order { int32 price = 1; }',
  ],
  JSON: [
    price.$ref,
    closed('money', { cents: { type: 'integer' } }),
    closed('order1', { price }),
    closed('order2', { price, note: { type: 'string' } }),
    closed('order3', { price: { type: 'string' } }),
  ],
}

async function write(registry, producer, topic, type) {
  const [name, used, first, second, incompatible] = FORMATS[type]
  await registry.register({ type, schema: used }, { subject: `${topic}-money` })
  const references = [{ name, subject: `${topic}-money`, version: 1 }]
  const register = (schema) => registry.register({ type, schema, references }, { subject: `${topic}-value` })
  for (const [schema, value] of [[first, { price: { cents: 250 } }], [second, { price: { cents: 75 }, note: 'für dich' }]]) {
    const { id } = await register(schema)
    await producer.send({ topic, messages: [{ value: await registry.encode(id, value) }] })
  }
  const refusal = await register(incompatible).then(() => ({}), (error) => error)
  if (refusal.status !== 409) throw new Error(`${type}: an incompatible schema got ${refusal}`)
}

async function main(brokers, host, prefix) {
  const kafka = new Kafka({ brokers: brokers.split(','), logLevel: logLevel.NOTHING, connectionTimeout: 30000 })
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  await producer.connect()
  const topics = Object.keys(FORMATS).map((type) => [`${prefix}-${type.toLowerCase()}`, type])
  for (const [topic, type] of topics) await write(new SchemaRegistry({ host }), producer, topic, type)
  await producer.disconnect()

  // A client of its own has to fetch every schema.
  const registry = new SchemaRegistry({ host })
  const consumer = kafka.consumer({ groupId: prefix, maxWaitTimeInMs: 100 })
  await consumer.connect()
  await consumer.subscribe({ topics: topics.map(([topic]) => topic), fromBeginning: true })
  let left = 2 * topics.length
  await new Promise((resolve, reject) => {
    const print = async ({ topic, message }) => {
      console.log(JSON.stringify([topic, await registry.decode(message.value)]))
      if (--left === 0) resolve()
    }
    consumer.run({ eachMessage: (record) => print(record).catch(reject) }).catch(reject)
  })
  await consumer.disconnect()
}

main(...process.argv.slice(2)).catch((error) => {
  console.error(error)
  process.exit(1)
})
