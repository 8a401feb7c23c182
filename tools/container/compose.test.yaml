# One node for tests: its data is temporary, and anyone who reaches it has all rights.
# Kafka clients use mq:7192 from other containers, and localhost:9092 from the host.
services:
  mq:
    image: mortarmq
    command: [mortarmqd, --test, --allow-anonymous, --host, 0.0.0.0, --port, "7188"]
    environment:
      MORTARMQ_ADVERTISE_KAFKA: mq:7192
      MORTARMQ_KAFKA_LISTENERS: '[{"name": "host", "listen": "0.0.0.0:9092", "advertise": "127.0.0.1:9092"}]'
    ports:
      - 127.0.0.1:9092:9092
      - 127.0.0.1:7190:7190
